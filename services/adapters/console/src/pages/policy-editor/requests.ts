import { ApiError } from '../../api/client';
import { invoke } from '../../api/invoke';
import type { Bundle } from '../../api/types';
import { LineError } from '../../model/json-lines';
import { bundleOf, locate, type Problem, SETTINGS, type Texts, textsOf } from '../../model/policy-draft';

/** A stored bundle. The hash is empty if the workspace has no active policy. */
export interface Version {
  hash: string;
  author: string;
  bundle: Bundle;
  texts: Texts;
}

/** Loads the active bundle, or the one with this hash. */
export async function loadVersion(
  input: { hash?: string; atLeast?: string | undefined } = {},
): Promise<Version> {
  try {
    const { bundle, summary } = await invoke('policy.get', input);
    return { hash: summary.hash, author: summary.requestedBy, bundle, texts: textsOf(bundle) };
  } catch (error) {
    if (input.hash || !(error instanceof ApiError) || error.status !== 404) throw error;
    return { hash: '', author: '', bundle: {}, texts: textsOf({}) };
  }
}

export interface Checked {
  problems: Problem[];
  warnings: string[];
  /** Present if there are no problems. */
  valid?: { bundle: Bundle; hash: string };
}

export async function checkTexts(texts: Texts, signal: AbortSignal): Promise<Checked> {
  try {
    const bundle = bundleOf(texts);
    const { hash, findings, warnings } = await invoke('policy.check', { bundle }, signal);
    const problems = findings.map((finding) => locate(texts, finding));
    return { problems, warnings, ...(hash && problems.length === 0 ? { valid: { bundle, hash } } : {}) };
  } catch (error) {
    if (error instanceof LineError)
      return { problems: [{ tab: SETTINGS, line: error.line, message: error.message }], warnings: [] };
    if (!(error instanceof ApiError) || error.findings.length === 0) throw error;
    return { problems: error.findings.map((finding) => locate(texts, finding)), warnings: [] };
  }
}

/** Reads an uploaded manifest, and compares it with the installed actions. */
import type { Input } from '../api/invoke';
import { ExactNumber, type Json, parseJson, printJson } from '../api/json';
import type { ActionSummary } from '../api/types';
import { changesOf } from './diff';
import { jsonLines, LineError } from './json-lines';

export const EFFECTS: Record<ActionSummary['effect'], string> = {
  read: 'read-only',
  write: 'writes data',
  external: 'external effect',
  money: 'moves money',
  irreversible: 'irreversible',
};

export type Manifest = Input<'skill.verify'>['manifest'];
type Action = Pick<ActionSummary, 'description' | 'effect' | 'risk' | 'input' | 'output'> & {
  labels?: string[];
};

/** Checks only the fields that a request needs. The server validates the rest. */
export function parseManifest(text: string): Manifest {
  try {
    jsonLines(text);
  } catch (error) {
    throw error instanceof LineError ? new Error(`line ${error.line}: ${error.message}`) : error;
  }
  const manifest = parseJson(text) as Partial<Manifest> | null;
  const required = [manifest?.skill?.key, manifest?.skill?.version, manifest?.artifact?.digest];
  if (required.some((value) => typeof value !== 'string')) {
    throw new Error(
      'This is not a skill manifest: `skill.key`, `skill.version` and `artifact.digest` are required.',
    );
  }
  if (!manifest?.signature)
    throw new Error('The manifest is not signed. Request a signed manifest from its publisher.');
  return manifest as Manifest;
}

/** Removes the CLI instructions from a verification issue. */
export const describeIssue = ({ message }: { message: string }) =>
  message
    .replace(/: if this is intended, confirm it with .*/, '')
    .replace(/running `skill install --lower.*/, 'installing the same manifest');

function sorted(value: Json): Json {
  if (Array.isArray(value)) return value.map(sorted);
  if (value === null || typeof value !== 'object' || value instanceof ExactNumber) return value;
  return Object.fromEntries(
    Object.keys(value)
      .sort()
      .map((name) => [name, sorted(value[name] ?? null)]),
  );
}

const comparable = ({ description = '', effect, risk, labels, input, output }: Action) =>
  printJson({
    description,
    effect,
    risk,
    labels: [...(labels ?? [])].sort(),
    input: sorted(input),
    output: sorted(output),
  });

/** Requires a manifest whose structure the server has accepted. */
export function compareActions(manifest: Manifest, installed: ActionSummary[]) {
  const declared = new Map(Object.entries((manifest.metadata?.actions ?? {}) as Record<string, Action>));
  return {
    removed: installed.filter(({ action }) => !declared.has(action)),
    actions: [...declared].map(([name, action]) => {
      const before = installed.find((it) => it.action === name);
      return {
        name,
        action,
        isNew: !before,
        lines: before ? changesOf(comparable(before), comparable(action)) : [],
      };
    }),
  };
}

/** Votes of the reader. Each is bound to what was on the screen, and sent once. */
import { me, Problem, post, wordsOf } from '../api/client';
import type { ApprovalSummary } from '../api/types';

export type Choice = 'approve' | 'reject';

export type Outcome =
  | { kind: 'counted'; choice: Choice }
  /** Somebody else was quicker, the time is over, or the execution has ended. */
  | { kind: 'decided'; words: string }
  /** It waits for a vote on something else than was shown. */
  | { kind: 'changed'; words: string }
  | { kind: 'refused'; words: string };

/** The outcome of an approval while it was displayed, including a decision by another user. */
export type Fate = Outcome | { kind: 'elsewhere'; words: string };

const DECIDED: Record<string, string> = {
  NO_OPEN_BLOCK: 'This was decided in the meantime.',
  EXECUTION_ENDED: 'The execution has ended in the meantime.',
  APPROVAL_EXPIRED: 'The time to vote is over.',
  EXECUTION_NOT_FOUND: 'The execution is no longer there.',
};

const CHANGED: Record<string, string> = {
  INPUTS_DIGEST_MISMATCH:
    'The inputs have changed since they were shown. Look at the new ones before you vote.',
  PLAN_HASH_MISMATCH: 'The plan has changed since it was shown. Look at the new one before you vote.',
};

const sent = new Map<string, Promise<Outcome>>();

/** Sends a vote. A second call for the same block gets the answer to the first one. */
export function vote(item: ApprovalSummary, choice: Choice, note: string): Promise<Outcome> {
  const { blockId } = item.approval;
  const before = sent.get(blockId);
  if (before) return before;
  const outcome = send(item, choice, note.trim());
  sent.set(blockId, outcome);
  outcome.then(({ kind }) => {
    // The reader may try again after a refusal, with another note or after signing in.
    if (kind === 'refused') sent.delete(blockId);
  });
  return outcome;
}

async function send(item: ApprovalSummary, choice: Choice, note: string): Promise<Outcome> {
  const { executionId, stepId, approval } = item;
  const by = me.value?.id;
  const seen = {
    stepId,
    blockId: approval.blockId,
    planHash: approval.planHash,
    inputsDigest: approval.inputsDigest,
  };
  const body =
    choice === 'approve'
      ? { ...seen, approvedBy: by, ...(note ? { note } : {}) }
      : { ...seen, rejectedBy: by, reason: note };
  try {
    await post(`/v1/executions/${executionId}/${choice}`, body);
    return { kind: 'counted', choice };
  } catch (error) {
    const code = error instanceof Problem ? error.code : '';
    if (DECIDED[code]) return { kind: 'decided', words: DECIDED[code] };
    if (CHANGED[code]) return { kind: 'changed', words: CHANGED[code] };
    return { kind: 'refused', words: wordsOf(error) };
  }
}

/** The user's votes. Each vote is bound to the displayed plan and inputs, and is sent once. */
import { ApiError, errorMessage, me, post } from '../api/client';
import type { ApprovalSummary, StandingRequest } from '../api/types';

export type Choice = 'approve' | 'reject';

export type Outcome =
  | { kind: 'counted'; choice: Choice }
  /** Another approver voted first, the approval expired, or the execution finished. */
  | { kind: 'decided'; message: string }
  /** The pending approval differs from the one that was displayed. */
  | { kind: 'changed'; message: string }
  | { kind: 'refused'; message: string };

/** The outcome of an approval while it was displayed, including a decision by another user. */
export type ApprovalOutcome = Outcome | { kind: 'elsewhere'; message: string };

/** The status of a table row. Its card displays the full message. */
export function outcomeLabel(outcome: ApprovalOutcome | undefined): string | undefined {
  if (outcome?.kind !== 'counted') return outcome && 'Closed';
  return outcome.choice === 'approve' ? 'Approved' : 'Rejected';
}

const DECIDED: Record<string, string> = {
  NO_OPEN_BLOCK: 'This approval has already been decided.',
  EXECUTION_ENDED: 'The request has already finished.',
  APPROVAL_EXPIRED: 'This approval has expired.',
  EXECUTION_NOT_FOUND: 'The request no longer exists.',
};

const CHANGED: Record<string, string> = {
  INPUTS_DIGEST_MISMATCH:
    'The inputs have changed since they were displayed. Review the new inputs before you vote.',
  PLAN_HASH_MISMATCH: 'The plan has changed since it was displayed. Review the new plan before you vote.',
};

const sent = new Map<string, Promise<Outcome>>();

/** Sends a vote. A second call for the same block returns the result of the first. */
export function vote(
  item: ApprovalSummary,
  choice: Choice,
  note: string,
  standing?: StandingRequest,
): Promise<Outcome> {
  const { blockId } = item.approval;
  const before = sent.get(blockId);
  if (before) return before;
  const outcome = send(item, choice, note.trim(), standing);
  sent.set(blockId, outcome);
  outcome.then(({ kind }) => {
    // After an error the user may retry, for example with a different note or after signing in.
    if (kind === 'refused') sent.delete(blockId);
  });
  return outcome;
}

/** Drops one item of a batch. The approval stays open, so the user can still vote on it. */
export const dropItem = (batch: ApprovalSummary, stepId: string, reason: string) =>
  send({ ...batch, stepId }, 'reject', reason.trim());

async function send(
  item: ApprovalSummary,
  choice: Choice,
  note: string,
  standing?: StandingRequest,
): Promise<Outcome> {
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
      ? { ...seen, approvedBy: by, ...(note ? { note } : {}), ...(standing ? { standing } : {}) }
      : { ...seen, rejectedBy: by, reason: note };
  try {
    await post(`/v1/executions/${executionId}/${choice}`, body);
    return { kind: 'counted', choice };
  } catch (error) {
    const code = error instanceof ApiError ? error.code : '';
    if (DECIDED[code]) return { kind: 'decided', message: DECIDED[code] };
    if (CHANGED[code]) return { kind: 'changed', message: CHANGED[code] };
    return { kind: 'refused', message: errorMessage(error) };
  }
}

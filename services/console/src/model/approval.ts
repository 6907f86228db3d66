/** Permissions and display text for a pending approval. */
import type { ApprovalSummary, EarlierEffect, InputChange, Me } from '../api/types';

type Viewer = Pick<Me, 'id' | 'grants'> | null | undefined;

export interface Permissions {
  canApprove: boolean;
  /** Whether the viewer can reject the step or correct its inputs. */
  canReject: boolean;
  /** Whether the viewer wrote or changed the inputs, and therefore cannot approve them. */
  isExcluded: boolean;
}

/** Returns the actions to offer. The server makes the final decision. */
export function permissions({ approval, mayVote, actorId }: ApprovalSummary, viewer: Viewer): Permissions {
  if (!viewer) return { canApprove: false, canReject: false, isExcluded: false };
  const isApprover = viewer.grants.includes('execution.approve');
  const isExcluded = approval.excluded?.includes(viewer.id) ?? false;
  // `mayVote` is false for an excluded principal, so their eligibility is derived from the rule.
  const isEligible = [...approval.eligible, ...(approval.deputies ?? []).map(({ who }) => who)].some((one) =>
    'principal' in one ? one.principal === viewer.id : viewer.grants.includes(one.grant),
  );
  return {
    canApprove: isApprover && mayVote && !isExcluded,
    canReject: isApprover && (mayVote || (isExcluded && isEligible && actorId !== viewer.id)),
    isExcluded,
  };
}

const COMMENT_GRANTS = ['execution.comment', 'execution.signal', 'execution.signal.own', 'execution.approve'];

export const canComment = (viewer: Viewer) => COMMENT_GRANTS.some((grant) => viewer?.grants.includes(grant));

const CHANGES: Record<InputChange['kind'], string> = {
  correction: 'corrected the inputs of',
  output: 'supplied the output of',
  signal: 'sent the signal for',
};

/** The words between the principal and the step, such as "corrected the inputs of". */
export const changeVerb = (kind: InputChange['kind']) => CHANGES[kind] ?? 'changed';

export function effectText({ status, amountText }: EarlierEffect): string {
  const what =
    status === 'completed' ? 'This step already completed' : 'An attempt ended with an unknown outcome';
  return amountText ? `${what} (${amountText})` : what;
}

export const stepLink = (executionId: string, stepId: string) =>
  `/executions/${executionId}?step=${encodeURIComponent(stepId)}`;

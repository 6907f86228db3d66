/** Permissions and display text for a pending approval. */
import type { ApprovalSummary, EarlierEffect, InputChange, Me } from '../api/types';
import { isObject } from './schema';
import { headlineLabels } from './similar';
import { localAmount } from './totals';

type Viewer = Pick<Me, 'id' | 'grants'> | null | undefined;

export interface Permissions {
  canApprove: boolean;
  /** Whether the viewer can reject the step or correct its inputs. */
  canReject: boolean;
  /** Whether the viewer wrote the inputs or is the task's end user, and therefore cannot approve. */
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
    status === 'completed' ? 'This call already completed' : 'An attempt ended with an unknown outcome';
  return amountText ? `${what} (${localAmount(amountText)})` : what;
}

export const stepLink = (executionId: string, stepId: string) =>
  `/executions/${executionId}?step=${encodeURIComponent(stepId)}`;

/** Returns the changes of a request that confirms an edit of the project file. They are its only input. */
export function listedChanges({ uses, inputs }: ApprovalSummary): string[] | undefined {
  if (!uses?.startsWith('core.echo@') || !isObject(inputs) || Object.keys(inputs).join() !== 'changes') {
    return undefined;
  }
  const { changes } = inputs;
  return Array.isArray(changes) && changes.every((one) => typeof one === 'string') ? changes : undefined;
}

/** A task's warnings about batch items. */
export function batchWarnings({ impact }: ApprovalSummary): { label: string; indexes: Set<number> }[] {
  const warnings = { 'Unverified source': impact?.untrustedItems, 'Repeated call': impact?.repeatedItems };
  return Object.entries(warnings).flatMap(([label, items]) =>
    items?.length ? { label, indexes: new Set(items) } : [],
  );
}

/** Short labels for the warnings that the card explains. */
export function warningsOf(item: ApprovalSummary): string[] {
  const warnings = {
    'Inputs changed': item.changes?.length,
    'May repeat an effect': item.earlierEffects?.length,
    'Untrusted source': item.impact?.origins?.some(({ origin }) => origin === 'untrusted'),
    'Unverified source': item.impact?.origins?.some(({ origin }) => origin === 'unknown'),
    'Requester revoked': item.requesterRevoked,
    'On hold': item.held,
  };
  return Object.entries(warnings)
    .flatMap(([label, applies]) => (applies ? label : []))
    .concat(
      headlineLabels(item),
      batchWarnings(item).map(({ label }) => label),
    );
}

/** Changes when an approver must review the request again before confirming a vote. */
export const reviewKey = (item: ApprovalSummary) =>
  [
    item.approval.blockId,
    item.amountText,
    item.approval.batch?.remaining,
    item.commentCount,
    item.alikeCount,
    item.rejectionCount,
    warningsOf(item),
  ].join(' ');

const REJECTIONS = {
  stops_execution: 'The entire execution stops. No remaining call starts, even if it was approved.',
  drops_item: 'This item is dropped. The other items of the batch continue.',
  skips_compensation: 'This rollback step is skipped, so the original effect remains.',
};

export const rejectionEffect = ({ impact }: ApprovalSummary) => impact?.onRejection ?? 'stops_execution';

const stepNames = (steps: { stepId: string }[] = []) => steps.map(({ stepId }) => stepId).join(', ');

export function rejectionText(item: ApprovalSummary): string {
  const rollback = stepNames(item.impact?.compensations);
  return REJECTIONS[rejectionEffect(item)] + (rollback && ` Completed work is rolled back by ${rollback}.`);
}

export function approvalText(
  { approval, impact, held, definition }: ApprovalSummary,
  subject = approval.batch ? 'The batch' : 'The call',
): string {
  const conditions = [
    approval.quorum - approval.votes.length > 1 && `it has ${approval.quorum} approvals`,
    held && 'the hold is lifted',
  ].filter(Boolean);
  const next = stepNames(impact?.nextSteps);
  return [
    conditions.length > 0 ? `${subject} runs once ${conditions.join(' and ')}.` : `${subject} runs.`,
    subject !== 'The call' && 'A failed item can stop the remaining ones.',
    impact?.compensates && `It reverses ${impact.compensates}.`,
    definition?.effect === 'irreversible' && 'It cannot be undone.',
    next && `Next in the plan: ${next}.`,
  ]
    .filter(Boolean)
    .join(' ');
}

/** Permissions and display text for a pending approval. */

import type { ApprovalSummary, CallSummary, EarlierEffect, InputChange, Me } from '../api/types';
import { isRow } from './batch';
import { isObject } from './schema';
import { headlineLabels } from './similar';
import { EVIDENCE_LABELS } from './task';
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
  return {
    canApprove: isApprover && mayVote && !isExcluded,
    // `mayVote` is false for an excluded principal, so their eligibility is derived from the rule.
    canReject:
      isApprover && (mayVote || (isExcluded && isEligible(approval, viewer) && actorId !== viewer.id)),
    isExcluded,
  };
}

const isEligible = (approval: ApprovalSummary['approval'], viewer: NonNullable<Viewer>) =>
  [...approval.eligible, ...(approval.deputies ?? []).map(({ who }) => who)].some((one) =>
    'principal' in one ? one.principal === viewer.id : viewer.grants.includes(one.grant),
  );

/** Whether another approver's vote would count. */
export function couldApprove({ approval, actorId, actorVia }: ApprovalSummary, voter: NonNullable<Viewer>) {
  const voted = approval.votes.flatMap(({ by, onBehalfOf }) => [by, onBehalfOf]);
  const barred = [actorId, actorVia, ...voted, ...(approval.excluded ?? [])];
  return isEligible(approval, voter) && !barred.includes(voter.id);
}

/** Explains why an approver who is not excluded has no vote on a call. */
export function noVoteReason({ approval, actorId, actorVia }: ApprovalSummary, viewer: Viewer): string {
  if (!viewer?.grants.includes('execution.approve'))
    return 'You cannot vote, because you are not an approver. Sign in as one, or have an administrator add you to those who decide this call.';
  if ([actorId, actorVia].includes(viewer.id)) return 'You cannot vote on your own request.';
  if (approval.votes.some(({ by, onBehalfOf }) => [by, onBehalfOf].includes(viewer.id)))
    return 'You have already voted.';
  return 'You cannot vote, because this call is assigned to other approvers.';
}

/** The number of calls that the viewer can approve. Their list also has those that they can only reject or correct. */
export const approvableCount = ({ total, items }: { total: number; items: ApprovalSummary[] }) =>
  total - items.filter(({ mayVote }) => !mayVote).length;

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

/** The labels for the signs of an attack in any of the calls, strongest first. */
export const evidenceLabels = (items: ApprovalSummary[]) =>
  Object.entries(EVIDENCE_LABELS).flatMap(([kind, label]) =>
    items.some(({ impact }) => impact?.evidence?.some((one) => one.kind === kind)) ? label : [],
  );

/** The class of a warning. Honest calls often have an unverified value, so that alone must not look like an attack. */
export function warningClass(label: string): string {
  if ([EVIDENCE_LABELS.beside_instructions, EVIDENCE_LABELS.data_leaves].includes(label))
    return 'warning-attack';
  return ['Untrusted source', 'Unverified source'].includes(label) ? 'warning-routine' : '';
}

/** Short labels for the warnings that the card explains. */
export function warningsOf(item: ApprovalSummary): string[] {
  const warnings = {
    'Inputs changed': item.changes?.length,
    'May repeat an effect': item.earlierEffects?.length,
    'Untrusted source': item.impact?.origins?.some(({ origin }) => origin === 'untrusted'),
    'Unverified source': item.impact?.origins?.some(({ origin }) => origin === 'unknown'),
    [`Requester${item.actorVia ? ` or ${item.actorVia}` : ''} revoked`]: item.requesterRevoked,
    'On hold': item.held,
  };
  return evidenceLabels([item]).concat(
    Object.entries(warnings).flatMap(([label, applies]) => (applies ? label : [])),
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

export const rejectionEffect = ({ impact }: ApprovalSummary) => impact?.onRejection ?? 'stops_execution';

/** The calls of an approval's request, or `undefined` if they are not loaded. */
export type RequestCalls = CallSummary[] | undefined;

/** Whether a rejection is known to stop more than the rejected call or batch. */
export function stopsOthers(item: ApprovalSummary, calls: RequestCalls): boolean {
  const { impact, stepId } = item;
  if (rejectionEffect(item) !== 'stops_execution') return false;
  if (impact?.nextSteps.length || impact?.compensations.length) return true;
  return calls ? calls.some((call) => (call.itemOf ?? call.stepId) !== stepId) : isRow(stepId);
}

export function rejectionText(item: ApprovalSummary, calls: RequestCalls): string {
  const effect = rejectionEffect(item);
  if (effect === 'drops_item') return 'This item is dropped. The other items of the batch continue.';
  if (effect === 'skips_compensation')
    return 'This rollback call is skipped, so the original effect remains.';
  if (stopsOthers(item, calls))
    return 'The entire request stops. No remaining call starts, even if it was approved.';
  const own = item.approval.batch ? 'No remaining item runs' : 'The call does not run';
  return calls ? `${own}.` : `${own}, and neither does anything requested with it.`;
}

export function approvalText(
  { approval, held, definition }: ApprovalSummary,
  subject = approval.batch ? 'The batch' : 'The call',
): string {
  const conditions = [
    approval.quorum - approval.votes.length > 1 && `it has ${approval.quorum} approvals`,
    held && 'the hold is lifted',
  ].filter(Boolean);
  return [
    conditions.length > 0 ? `${subject} runs once ${conditions.join(' and ')}.` : `${subject} runs.`,
    subject !== 'The call' && 'A failed item can stop the remaining ones.',
    definition?.effect === 'irreversible' && 'It cannot be undone.',
  ]
    .filter(Boolean)
    .join(' ');
}

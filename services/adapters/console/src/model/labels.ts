/**
 * Tones, and display text for replayed steps. A tone is a color and a shape, and has the same meaning everywhere.
 * The server words the current outcome of a call.
 */
import type { Eligible, Resolution, RiskTier, StepStatus } from '../api/types';
import type { StepState } from './history';

export type Tone =
  /** A user must act. Only this tone and the next are yellow. */
  | 'person'
  /** A user must find out whether a call took effect. */
  | 'unknown'
  | 'active'
  | 'done'
  | 'failed'
  /** Rejected by a user or denied by policy. */
  | 'refused'
  | 'held'
  | 'idle';

export interface StatusLabel {
  tone: Tone;
  label: string;
}

/** The error codes that record a decision, and not a failure. */
export const STOPS: Record<string, StatusLabel> = {
  NOT_CONFIRMED: { tone: 'idle', label: 'Not confirmed' },
  CANCELLED: { tone: 'idle', label: 'Cancelled' },
  APPROVAL_REJECTED: { tone: 'refused', label: 'Rejected' },
  APPROVAL_EXPIRED: { tone: 'refused', label: 'Expired' },
  POLICY_BLOCKED: { tone: 'refused', label: 'Denied' },
};

const AWAITING_CALLER: StatusLabel = { tone: 'active', label: 'Awaiting caller' };
const WAITING: StatusLabel = { tone: 'active', label: 'Waiting' };
const POLLING: StatusLabel = { tone: 'active', label: 'Polling' };
const QUEUED: StatusLabel = { tone: 'held', label: 'Queued' };

/** A newer server may report statuses that the console does not recognize. */
const unknown = (status: string): StatusLabel => ({ tone: 'idle', label: status.replaceAll('_', ' ') });

const STEPS: Record<StepStatus, StatusLabel> = {
  pending: { tone: 'idle', label: 'Pending' },
  proposed: { tone: 'active', label: 'Evaluating' },
  permitted: { tone: 'idle', label: 'Permitted' },
  blocked: { tone: 'person', label: 'Waiting for approval' },
  started: { tone: 'active', label: 'Running' },
  waiting: { tone: 'active', label: 'Awaiting worker' },
  retry_wait: { tone: 'held', label: 'Retry scheduled' },
  completed: { tone: 'done', label: 'Done' },
  failed: { tone: 'failed', label: 'Failed' },
  skipped: { tone: 'idle', label: 'Not run' },
  compensated: { tone: 'idle', label: 'Undone' },
};

export const isTimer = ({ uses = '' }) => /^core\.(?:date|wait)@/.test(uses);

export function stepLabel(step: Pick<StepState, 'status'> & Partial<StepState>): StatusLabel {
  if (step.isDropped) return { tone: 'refused', label: 'Dropped' };
  if (step.status === 'failed' && step.hasUnknownOutcome)
    return { tone: 'unknown', label: 'Outcome unknown' };
  if (step.verdict === 'blocked') return { tone: 'refused', label: 'Denied' };
  if (step.status === 'failed' && step.continued) return { tone: 'failed', label: 'Failed, continued' };
  if (step.lastPoll && (step.status === 'retry_wait' || step.status === 'started')) return POLLING;
  if (step.status === 'started' && isTimer(step)) return WAITING;
  if (step.hold) return { tone: 'held', label: 'On hold' };
  if (step.queuedFor) return QUEUED;
  if (step.awaitsCaller) return AWAITING_CALLER;
  if (step.awaitedSignal && step.status === 'waiting') return { tone: 'active', label: 'Awaiting signal' };
  if (step.status === 'skipped' && step.skippedBecause) return { tone: 'idle', label: 'Skipped' };
  if (step.status === 'failed' && step.castVotes?.some((vote) => !vote.isApproval)) {
    return { tone: 'refused', label: 'Rejected' };
  }
  const stop = step.status === 'failed' ? STOPS[step.error?.code ?? ''] : undefined;
  return stop ?? STEPS[step.status] ?? unknown(step.status);
}

export const RISK: Record<RiskTier, string> = {
  low: 'Low risk',
  medium: 'Medium risk',
  high: 'High risk',
  blocked: 'Blocked',
};

const list = (items: string[], conjunction: string) =>
  items.length < 2 ? (items[0] ?? '') : `${items.slice(0, -1).join(', ')} ${conjunction} ${items.at(-1)}`;

/** Describes the eligible approvers, such as "two of the users with the grant team.finance". */
export function describeApprovers(eligible: Eligible[], quorum = 1): string {
  const principals = eligible.flatMap((one) => ('principal' in one ? [one.principal] : []));
  const grants = eligible.flatMap((one) => ('grant' in one ? [one.grant] : []));
  const teams = grants.filter((grant) => grant.startsWith('team.'));
  const named = grants.filter((grant) => grant !== 'execution.approve' && !teams.includes(grant));
  const count = quorum === 1 ? '' : `${quorum === 2 ? 'two' : quorum} of `;
  const parts = [...principals, ...teams.map((grant) => grant.replace('.', ' '))];
  if (grants.includes('execution.approve')) parts.push(quorum === 1 ? 'an approver' : 'the approvers');
  if (named.length > 0)
    parts.push(`${quorum === 1 ? 'a user' : 'the users'} with the grant ${list(named, 'or')}`);
  return parts.length > 0 ? count + list(parts, 'or') : 'a team that has no members';
}

export const RESTORE_SCOPE = 'skill:core.restore';

/** Describes the scope of a hold. */
export function describeHoldScope(scope: string, revocation?: number): string {
  if (scope === RESTORE_SCOPE) return 'All work, after a restore';
  const [kind, ...rest] = scope.split(':');
  const name = rest.join(':');
  if (kind === 'skill') return `Skill ${name}`;
  if (kind === 'publisher') return `All skills published by ${name}`;
  if (revocation) return `Unfinished work of the revoked principal ${name} (revocation ${revocation})`;
  if (kind === 'actor') return `All requests from ${name}`;
  return 'All new work';
}

/** Returns an action's name without the skill's content digest, such as "support.refunds@1.0.0/refund". */
export function actionName(uses: string, action: string): string {
  const [skill = ''] = uses.split('#');
  return skill === '' || skill.includes('/') ? skill : `${skill}/${action}`;
}

/** The server joins several reasons into one string. */
export const splitReasons = (reason: string) => reason.replace(/\.$/, '').split('; ');

/** Formats a reason as a sentence. */
export const sentenceCase = (text: string) =>
  `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, '')}.`;

/** Display text for each resolution. It follows "resolved the step as". */
export const RESOLUTIONS: Record<Resolution, string> = {
  done: 'done',
  not_done: 'not done',
  retry: 'needing a retry',
};

/**
 * Display text and tones for statuses. A tone is a color and a shape, and has the same meaning everywhere.
 */
import type { Json, JsonObject } from '../api/json';
import type { Eligible, ExecutionSummary, Resolution, RiskTier, StepStatus } from '../api/types';
import { describeProgress, isRunningBatch, itemCount } from './batch';
import { budgetChange } from './budget';
import {
  type HistoryEvent,
  isDrop,
  isVisibleStep,
  POLL_PENDING,
  type State,
  type StepState,
} from './history';
import { age, duration } from './time';

export type Tone =
  /** A user must act. No other tone is yellow. */
  | 'person'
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

const FAILURE_LABELS: Record<string, StatusLabel> = {
  CANCELLED: { tone: 'idle', label: 'Cancelled' },
  APPROVAL_REJECTED: { tone: 'refused', label: 'Rejected' },
  APPROVAL_EXPIRED: { tone: 'failed', label: 'Approval expired' },
  POLICY_BLOCKED: { tone: 'refused', label: 'Blocked by policy' },
};

const AWAITING_CALLER: StatusLabel = { tone: 'active', label: 'Awaiting caller' };
const WAITING: StatusLabel = { tone: 'active', label: 'Waiting' };
const POLLING: StatusLabel = { tone: 'active', label: 'Polling' };
const QUEUED: StatusLabel = { tone: 'held', label: 'Queued' };

export function statusLabel(
  execution: Pick<ExecutionSummary, 'status' | 'waitingFor' | 'errorCode' | 'mode' | 'mayHaveBeenDone'>,
): StatusLabel {
  // Any other label would suggest that the effects are known.
  if (execution.mayHaveBeenDone) return { tone: 'failed', label: 'Outcome unknown' };
  const waitsFor = execution.waitingFor ?? [];
  switch (execution.status) {
    case 'received':
      return { tone: 'active', label: 'Received' };
    case 'awaiting_draft':
      return { tone: 'held', label: 'Awaiting plan' };
    case 'drafted':
    case 'compiled':
      return { tone: 'active', label: 'Evaluating' };
    case 'verified':
      return waitsFor.includes('start')
        ? { tone: 'person', label: 'Awaiting start' }
        : { tone: 'active', label: 'Permitted' };
    case 'blocked':
      return { tone: 'person', label: 'Awaiting approval' };
    case 'running':
      if (waitsFor.includes('approval')) return { tone: 'person', label: 'Awaiting approval' };
      if (waitsFor.includes('hold')) return { tone: 'held', label: 'On hold' };
      if (waitsFor.includes('capacity')) return QUEUED;
      if (waitsFor.includes('caller')) return AWAITING_CALLER;
      if (waitsFor.includes('signal')) return { tone: 'active', label: 'Awaiting signal' };
      // The server reports the delay between two polls as `retry` too.
      if (waitsFor.includes('retry')) return { tone: 'held', label: 'Attempt scheduled' };
      if (waitsFor.includes('completion')) return { tone: 'active', label: 'Awaiting worker' };
      if (waitsFor.includes('time')) return WAITING;
      return { tone: 'active', label: 'Running' };
    case 'paused':
      return { tone: 'held', label: 'Paused' };
    case 'stopping':
      if (waitsFor.includes('approval')) return { tone: 'person', label: 'Awaiting approval' };
      return { tone: 'active', label: 'Stopping' };
    case 'completed':
      return { tone: 'done', label: execution.mode === 'observe' ? 'Observed' : 'Completed' };
    case 'failed':
      return FAILURE_LABELS[execution.errorCode ?? ''] ?? { tone: 'failed', label: 'Failed' };
    case 'rejected':
      return { tone: 'refused', label: 'Plan rejected' };
    case 'corrupt':
      return { tone: 'failed', label: 'Corrupt history' };
    default:
      return unknown(execution.status);
  }
}

/** A newer server may report statuses that the console does not recognize. */
const unknown = (status: string): StatusLabel => ({ tone: 'idle', label: status.replaceAll('_', ' ') });

const STEPS: Record<StepStatus, StatusLabel> = {
  pending: { tone: 'idle', label: 'Pending' },
  proposed: { tone: 'active', label: 'Evaluating' },
  permitted: { tone: 'idle', label: 'Permitted' },
  blocked: { tone: 'person', label: 'Awaiting approval' },
  started: { tone: 'active', label: 'Running' },
  waiting: { tone: 'active', label: 'Awaiting worker' },
  retry_wait: { tone: 'held', label: 'Retry scheduled' },
  completed: { tone: 'done', label: 'Completed' },
  failed: { tone: 'failed', label: 'Failed' },
  skipped: { tone: 'idle', label: 'Not run' },
  compensated: { tone: 'idle', label: 'Compensated' },
};

export const isTimer = ({ uses = '' }) => /^core\.(?:date|wait)@/.test(uses);

export function stepLabel(step: Pick<StepState, 'status'> & Partial<StepState>): StatusLabel {
  if (step.isDropped) return { tone: 'refused', label: 'Dropped' };
  if (step.status === 'failed' && step.continued) return { tone: 'failed', label: 'Failed, continued' };
  if (step.lastPoll && (step.status === 'retry_wait' || step.status === 'started')) return POLLING;
  if (step.status === 'started' && isTimer(step)) return WAITING;
  if (step.queuedFor) return QUEUED;
  if (step.awaitsCaller) return AWAITING_CALLER;
  if (step.awaitedSignal && step.status === 'waiting') return { tone: 'active', label: 'Awaiting signal' };
  if (step.status === 'skipped' && step.skippedBecause) return { tone: 'idle', label: 'Skipped' };
  if (step.status === 'failed' && step.castVotes?.some((vote) => !vote.isApproval)) {
    return { tone: 'refused', label: 'Rejected' };
  }
  return STEPS[step.status] ?? unknown(step.status);
}

/** Returns the status label of an execution at one point in its history. */
export function stateLabel(state: State): StatusLabel {
  const steps = [...state.steps.values()].filter((step) => !isRunningBatch(step));
  const waitingFor: ExecutionSummary['waitingFor'] = [];
  if (steps.some((step) => step.status === 'blocked')) waitingFor.push('approval');
  else if (steps.some((step) => step.status === 'started')) waitingFor.length = 0;
  else if (steps.some((step) => step.hold)) waitingFor.push('hold');
  else if (steps.some((step) => step.queuedFor)) waitingFor.push('capacity');
  else if (steps.some((step) => step.awaitsCaller)) waitingFor.push('caller');
  else if (steps.some((step) => step.status === 'retry_wait' && !step.lastPoll)) waitingFor.push('retry');
  else if (steps.some((step) => step.awaitedSignal)) waitingFor.push('signal');
  else if (steps.some((step) => step.status === 'waiting')) waitingFor.push('completion');
  if (state.status === 'verified' && state.start === 'manual' && !state.runId) waitingFor.push('start');
  return statusLabel({
    status: state.status,
    waitingFor,
    errorCode: state.failure?.code,
    mode: state.isObserved ? 'observe' : undefined,
  });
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
  const named = grants.filter((grant) => grant !== 'execution.approve');
  const count = quorum === 1 ? '' : `${quorum === 2 ? 'two' : quorum} of `;
  const parts = [...principals];
  if (grants.length > named.length) parts.push(quorum === 1 ? 'an approver' : 'the approvers');
  if (named.length > 0)
    parts.push(`${quorum === 1 ? 'a user' : 'the users'} with the grant ${list(named, 'or')}`);
  return count + (list(parts, 'or') || 'an approver');
}

const lower = (text: string) => text.charAt(0).toLowerCase() + text.slice(1);
/**
 * Formats the most relevant reason; the step panel lists the others. In `assist` mode the policy's own reason
 * comes first, but it is skipped because it would allow the step to run automatically.
 */
function because(reasons: string[]): string {
  const all = reasons.flatMap(splitReasons);
  const reason = all.find((one) => one.includes('`assist`')) ?? all[0];
  return reason ? `, because ${lower(reason.replaceAll('`', ''))}` : '';
}

/** A denial also lists rules that only required approval, so the first of several reasons may not be its cause. */
const deniedBecause = (reasons: string[] = []) =>
  reasons.flatMap(splitReasons).length === 1 ? because(reasons) : '';

/** Summarizes the verdict, the risk, and the current wait or final outcome in one sentence. */
export function sentence(state: State, now: number): string {
  const risk = state.tier && state.tier !== 'blocked' ? `${RISK[state.tier]}: ` : '';
  const description = describeState(state, now);
  return `${risk ? risk + lower(description) : description}.`;
}

function describeState(state: State, now: number): string {
  const steps = [...state.steps.values()];
  /** Formats the time spent waiting, which is omitted during the first second. */
  const elapsed = (at: number, prefix = ' ') => (now - at < 1000 ? '' : `${prefix}${age(now - at)}`);
  const reasonSuffix = state.lastAction?.reason ? `: “${shorten(state.lastAction.reason)}”` : '';
  switch (state.status) {
    case 'received':
      return 'Request received, creating a plan';
    case 'awaiting_draft':
      return `Waiting${elapsed(state.at)} for a planner to submit a draft`;
    case 'drafted':
    case 'compiled':
      return 'Evaluating the plan against policy';
    case 'verified':
      return state.start === 'manual' && !state.runId
        ? `Waiting${elapsed(state.at)} for a manual start`
        : 'Permitted and about to start';
    case 'paused':
      return `Paused by ${state.lastAction?.by ?? 'a user'} ${age(now - state.at)} ago${reasonSuffix}`;
    case 'stopping':
      if (steps.some((step) => (step.undoes && isVisibleStep(step)) || step.batch?.compensated)) {
        return state.lastAction
          ? `Rolling back after ${state.lastAction.by} stopped it${reasonSuffix}`
          : 'Rolling back';
      }
      return state.lastAction
        ? `Stopped by ${state.lastAction.by}, waiting for running steps to finish${reasonSuffix}`
        : 'Stopping, waiting for running steps to finish';
    case 'completed': {
      if (state.isObserved) return `Evaluated but not run${because(state.reasons)}`;
      const took = duration(state.at - (state.startedAt ?? state.createdAt));
      const approvers = [...new Set(steps.flatMap((step) => step.castVotes.map((vote) => vote.by)))];
      const failed = steps
        .filter((step) => step.continued && !step.itemOf)
        .map(({ id, batch }) => (batch ? `${itemCount(batch.failed)} of ${id}` : id));
      const despite = failed.length > 0 ? `, although ${list(failed, 'and')} failed` : '';
      return approvers.length > 0
        ? `Completed in ${took}${despite}, approved by ${list(approvers, 'and')}`
        : `Completed automatically in ${took}${despite || because(state.reasons)}`;
    }
    case 'rejected':
      return state.findings.length > 0
        ? `The plan was rejected with ${state.findings.length === 1 ? '1 error' : `${state.findings.length} errors`}, and no steps ran`
        : `The plan was rejected and no steps ran${deniedBecause(state.reasons)}`;
    case 'failed':
      return failure(state, reasonSuffix);
    case 'corrupt':
      return 'The event history is corrupt, so processing has stopped';
    case 'blocked':
    case 'running':
      return running(steps, now, elapsed);
    default:
      return unknown(state.status).label;
  }
}

function running(steps: StepState[], now: number, elapsed: (at: number, prefix?: string) => string): string {
  const blocked = steps.filter((step) => step.block);
  blocked.sort((a, b) => (a.block?.expiresAt ?? 0) - (b.block?.expiresAt ?? 0));
  const [first] = blocked;
  if (first?.block) {
    const { block } = first;
    const others = blocked.length > 1 ? ` and ${blocked.length - 1} more` : '';
    const left = block.quorum - new Set(first.castVotes.map((vote) => vote.by)).size;
    const who = describeApprovers(block.eligible, Math.max(1, left));
    return `Waiting${elapsed(block.since)} for ${who} to review ${first.id}${others}${because([block.reason])}`;
  }
  const busy = steps.filter(
    (step) => !step.batch && (step.status === 'started' || step.status === 'waiting'),
  );
  const parent = steps.find(isRunningBatch);
  const progress = parent?.batch && `Running ${parent.id} with ${describeProgress(parent.batch)}`;
  if (progress && busy.length > 0) return progress;
  if (busy.length > 0 && busy.every(isTimer)) return `Waiting for the timer ${busy[0]?.id}`;
  const signals = busy.flatMap((step) => step.awaitedSignal ?? []);
  if (busy.length > 0 && signals.length === busy.length)
    return `Waiting for the signal ${list([...new Set(signals)], 'and')}`;
  if (busy.length > 0) {
    const names =
      busy.length > 3
        ? `${busy.length} steps`
        : list(
            busy.map((step) => step.id),
            'and',
          );
    const from = busy[0]?.spans.at(-1)?.from;
    return from === undefined || now - from < 1000
      ? `Running ${names}`
      : `Running ${names} for ${age(now - from)}`;
  }
  const hold = steps.find((step) => step.hold)?.hold;
  if (hold) {
    const why = hold.reason ? `: “${shorten(hold.reason)}”` : '';
    if (hold.revocation) return `Held because ${hold.scope.slice('actor:'.length)} was revoked`;
    return `Held by ${hold.placedBy}${elapsed(Date.parse(hold.placedAt), ' for ')}${why}`;
  }
  const limit = steps.find((step) => step.queuedFor)?.queuedFor;
  if (limit) return `Queued for ${limit.of}, which has a concurrency limit of ${limit.max}`;
  if (steps.some((step) => step.awaitsCaller)) return 'Allowed, and waiting for the agent to run it';
  const retry = steps.find((step) => step.status === 'retry_wait');
  if (retry) {
    const soon =
      retry.nextAttemptAt && retry.nextAttemptAt > now ? ` in ${age(retry.nextAttemptAt - now)}` : '';
    if (retry.lastPoll) return `Polling ${retry.id} again${soon}`;
    if (retry.error?.code === 'NO_WORKER')
      return `Waiting for a worker that can run ${actionName(retry.uses, retry.action) || retry.id}`;
    return `Retrying ${retry.id}${soon} after ${retry.error?.code ?? 'a failure'}`;
  }
  return progress ?? 'Continuing with the next step';
}

function failure(state: State, reasonSuffix: string): string {
  const { code, message, stepId } = state.failure ?? { code: '' };
  const at = stepId ? ` ${stepId}` : '';
  switch (code) {
    case 'CANCELLED':
      return `Cancelled${state.lastAction ? ` by ${state.lastAction.by}` : ''}${reasonSuffix}`;
    case 'APPROVAL_REJECTED':
      return `${state.lastAction?.by ?? 'An approver'} rejected${at || ' the execution'}${reasonSuffix}`;
    case 'APPROVAL_EXPIRED':
      return `The approval${at && ` for${at}`} expired`;
    case 'POLICY_BLOCKED':
      return `Policy blocked${at || ' the execution'}${deniedBecause(stepId ? state.steps.get(stepId)?.reasons : state.reasons)}`;
    case 'DEADLINE_EXCEEDED':
      return 'Deadline exceeded';
    default: {
      const error = state.steps.get(stepId ?? '')?.error;
      const why = error?.message ?? message;
      const what = stepId ? `Failed at ${stepId}` : 'Failed';
      return `${what} with ${error?.code ?? code}${why ? `: ${shorten(why.replaceAll('`', ''))}` : ''}`;
    }
  }
}

/** Describes the scope of a hold. */
export function describeHoldScope(scope: string, revocation?: number): string {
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

export function shorten(text: string, length = 140): string {
  return text.length > length ? `${text.slice(0, length).trimEnd()}…` : text.replace(/\.$/, '');
}

/** Display text for each resolution. It follows "resolved the step as". */
export const RESOLUTIONS: Record<Resolution, string> = {
  done: 'done',
  not_done: 'not done',
  retry: 'needing a retry',
};

function describeLimit(limit: Json | undefined): string {
  const { of, max } = (limit ?? {}) as JsonObject;
  return `${String(of)} (concurrency limit: ${String(max)})`;
}

/** Returns a short description of an event. The actor and the step are displayed next to it. */
export function describeEvent(entry: HistoryEvent): string {
  const { event, data, actorId } = entry;
  // Changes that come from the principals file have no actor.
  const byActor = (active: string, passive: string) => (actorId ? active : passive);
  const attempt = data.attempt ? `attempt ${data.attempt}` : 'an attempt';
  switch (event) {
    case 'intent.received':
      return 'submitted the request';
    case 'plan.draft.requested':
      return 'Draft requested';
    case 'plan.drafted':
      return 'submitted a draft';
    case 'plan.compiled':
      return `Plan compiled with ${data.stepCount === 1 ? '1 step' : `${data.stepCount} steps`}`;
    case 'plan.verification.requested':
      return 'requested re-evaluation of the plan';
    case 'plan.verified':
      return `Policy verdict: ${data.verdict === 'autonomous' ? 'runs automatically' : data.verdict === 'assist' ? 'requires approval' : 'blocked'}, ${String(data.riskTier)} risk`;
    case 'plan.rejected':
      return 'Plan rejected';
    case 'execution.start.requested':
      return 'requested a start';
    case 'execution.started':
      return 'Run started';
    case 'execution.held':
      return 'Waiting for a hold to be lifted';
    case 'execution.signalled':
      return `sent the signal ${String(data.name)}`;
    case 'execution.caller.reported':
      return data.state === 'collected'
        ? 'collected the result'
        : data.state === 'waiting'
          ? 'reconnected'
          : 'disconnected';
    case 'execution.step.compared':
      return 'Compared with other requests';
    case 'execution.commented':
      return data.text === undefined ? 'commented' : `commented: ${String(data.text)}`;
    case 'execution.step.proposed':
      return data.reason === 'policy_changed' ? 'Re-evaluating after a policy change' : 'Inputs resolved';
    case 'execution.step.judged':
      return `Policy verdict: ${data.verdict === 'autonomous' ? 'runs automatically' : data.verdict === 'assist' ? 'requires approval' : 'blocked'}`;
    case 'execution.step.blocked':
      return 'Awaiting approval';
    case 'execution.approved':
      return 'approved';
    case 'execution.rejected':
      return isDrop(entry) ? 'dropped the item' : 'rejected';
    case 'execution.batch.started':
      return `Batch started with ${itemCount(Number(data.items))}`;
    case 'execution.batch.finished':
      return `Batch finished: ${itemCount(Number(data.completed))} completed${data.failed ? `, ${data.failed} failed` : ''}`;
    case 'execution.vote.lapsed':
      return `A vote lapsed: ${String(data.approver ?? data.voter)} ${data.cause === 'revoked' ? 'was revoked' : 'is no longer eligible'}`;
    case 'execution.step.queued':
      return `Queued for ${describeLimit(data.limit)}`;
    case 'execution.step.offered':
      return 'Offered to its caller';
    case 'execution.step.claimed':
      return 'claimed the step';
    case 'execution.step.started':
      return data.takeover ? `Taken over, ${attempt}` : `Started, ${attempt}`;
    case 'execution.step.accepted':
      return 'Accepted for asynchronous completion';
    case 'execution.step.reported':
      return `Reported as ${String(data.outcome)}`;
    case 'execution.step.corrected':
      return 'corrected the inputs';
    case 'execution.step.reopened':
      return 'reopened the step';
    case 'execution.step.resolved':
      return `resolved the step as ${RESOLUTIONS[data.resolution as Resolution] ?? 'reviewed'}`;
    case 'execution.step.completed':
      return 'Completed';
    case 'execution.step.skipped':
      return 'Skipped';
    case 'execution.step.compensated':
      return 'Compensated';
    case 'execution.step.failed':
      if (data.errorCode === POLL_PENDING) return 'Polled, condition not met yet';
      return `Failed with ${String(data.errorCode)}${data.nextAttemptAt ? ', retry scheduled' : ''}`;
    case 'execution.cancel.requested':
      return 'cancelled';
    case 'execution.paused':
      return 'paused';
    case 'execution.resumed':
      return 'resumed';
    case 'execution.retry.requested':
      return Array.isArray(data.compensations) ? 'retried a compensation' : 'requested a retry';
    case 'execution.stopping':
      return 'Stopping';
    case 'execution.completed':
      return 'Completed';
    case 'execution.failed':
      return `Ended with ${String(data.errorCode)}`;
    case 'skill.install.requested':
      return 'requested a skill installation';
    case 'skill.installed':
      return 'Skill installed';
    case 'skill.rejected':
      return 'Skill rejected';
    case 'skill.disabled':
      return 'disabled a skill';
    case 'policy.activation.requested':
      return 'requested a policy activation';
    case 'policy.activated':
      return 'Policy activated';
    case 'policy.workspace.created':
      return 'created the workspace';
    case 'policy.erasure.requested':
      return 'requested an erasure';
    case 'policy.erasure.cancelled':
      return 'cancelled an erasure';
    case 'policy.erasure.recorded':
      return 'Data erased';
    case 'policy.retention.changed':
      return 'changed retention';
    case 'policy.refused':
      return 'Policy rejected';
    case 'budget.updated':
      return budgetChange(data);
    case 'budget.slots.updated':
      return `Slots in use: ${Array.isArray(data.holders) ? data.holders.length : 0} for ${describeLimit(data.limit)}`;
    case 'principal.added':
      return byActor('added a principal', 'Principal added');
    case 'principal.changed':
      return byActor('changed permissions', 'Permissions changed');
    case 'principal.tokens.changed':
      return byActor('changed tokens', 'Tokens changed');
    case 'principal.revoked':
      return byActor('revoked a principal', 'Principal revoked');
    case 'hold.placed':
      return `placed a hold: ${describeHoldScope(String(data.scope))}`;
    case 'hold.lifted':
      return `lifted a hold: ${describeHoldScope(String(data.scope), Number(data.revocation ?? 0))}`;
    case 'incident.raised':
      return `Incident: ${String(data.code).replaceAll('_', ' ').toLowerCase()}`;
    case 'incident.resolved':
      return 'resolved an incident';
    default:
      return event.replaceAll('.', ' ').replaceAll('_', ' ');
  }
}

/** The tone of an event on the slider. */
export function eventTone({ event, data }: HistoryEvent): Tone {
  if (event === 'execution.step.blocked') return 'person';
  if (data.errorCode === POLL_PENDING) return 'idle';
  if (event === 'execution.batch.started') return 'active';
  if (event === 'execution.batch.finished') return data.failed ? 'failed' : 'done';
  if (
    event === 'execution.approved' ||
    event === 'execution.step.completed' ||
    event === 'execution.completed'
  )
    return 'done';
  if (event === 'execution.rejected' || event === 'plan.rejected') return 'refused';
  if (event === 'execution.failed') return FAILURE_LABELS[String(data.errorCode)]?.tone ?? 'failed';
  if (event === 'execution.step.failed' || event === 'incident.raised') return 'failed';
  if (event === 'skill.rejected' || event === 'policy.refused') return 'refused';
  if (/^(?:skill\.installed|policy\.activated|incident\.resolved)$/.test(event)) return 'done';
  if (event === 'execution.vote.lapsed' || event === 'principal.revoked') return 'refused';
  if (event === 'execution.step.queued' || event === 'execution.held' || event === 'hold.placed')
    return 'held';
  if (event === 'execution.paused' || event === 'execution.cancel.requested') return 'held';
  if (event === 'execution.step.started' || event === 'execution.started') return 'active';
  return 'idle';
}

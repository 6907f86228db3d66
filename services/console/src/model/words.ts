/** How states are told and shown. A tone is a colour and a shape, and it always means the same. */
import type { Eligible, ExecutionSummary, Resolution, RiskTier, StepStatus } from '../api/types';
import { budgetChange } from './budget';
import { type Ballot, isTold, type Moment, type State, type StepState } from './history';
import { age, duration } from './time';

export type Tone =
  /** A person has to act. Nothing else is yellow. */
  | 'person'
  | 'active'
  | 'done'
  | 'failed'
  /** A person or policy said no. */
  | 'refused'
  | 'held'
  | 'idle';

export interface Standing {
  tone: Tone;
  word: string;
}

const ENDS: Record<string, Standing> = {
  CANCELLED: { tone: 'idle', word: 'Cancelled' },
  APPROVAL_REJECTED: { tone: 'refused', word: 'Rejected' },
  APPROVAL_EXPIRED: { tone: 'failed', word: 'Nobody voted' },
  POLICY_BLOCKED: { tone: 'refused', word: 'Blocked by policy' },
};

export function standing(
  execution: Pick<ExecutionSummary, 'status' | 'waitingFor' | 'errorCode' | 'mode'>,
): Standing {
  const waitsFor = execution.waitingFor ?? [];
  switch (execution.status) {
    case 'received':
      return { tone: 'active', word: 'Received' };
    case 'awaiting_draft':
      return { tone: 'held', word: 'Waits for a plan' };
    case 'drafted':
    case 'compiled':
      return { tone: 'active', word: 'Being judged' };
    case 'verified':
      return waitsFor.includes('start')
        ? { tone: 'person', word: 'Waits for its start' }
        : { tone: 'active', word: 'Permitted' };
    case 'blocked':
      return { tone: 'person', word: 'Waits for approval' };
    case 'running':
      if (waitsFor.includes('approval')) return { tone: 'person', word: 'Waits for approval' };
      if (waitsFor.includes('hold')) return { tone: 'held', word: 'On hold' };
      if (waitsFor.includes('signal')) return { tone: 'active', word: 'Waits for a signal' };
      if (waitsFor.includes('retry')) return { tone: 'held', word: 'Tries again soon' };
      if (waitsFor.includes('completion')) return { tone: 'active', word: 'With its worker' };
      return { tone: 'active', word: 'Running' };
    case 'paused':
      return { tone: 'held', word: 'Paused' };
    case 'stopping':
      if (waitsFor.includes('approval')) return { tone: 'person', word: 'Waits for approval' };
      return { tone: 'active', word: 'Stopping' };
    case 'completed':
      return { tone: 'done', word: execution.mode === 'observe' ? 'Observed' : 'Completed' };
    case 'failed':
      return ENDS[execution.errorCode ?? ''] ?? { tone: 'failed', word: 'Failed' };
    case 'rejected':
      return { tone: 'refused', word: 'Plan refused' };
    case 'corrupt':
      return { tone: 'failed', word: 'History is damaged' };
    default:
      return unknown(execution.status);
  }
}

/** A newer server may know more states than this page. */
const unknown = (status: string): Standing => ({ tone: 'idle', word: status.replaceAll('_', ' ') });

const STEPS: Record<StepStatus, Standing> = {
  pending: { tone: 'idle', word: 'Not yet' },
  proposed: { tone: 'active', word: 'Being judged' },
  permitted: { tone: 'idle', word: 'Permitted' },
  blocked: { tone: 'person', word: 'Waits for approval' },
  started: { tone: 'active', word: 'Running' },
  waiting: { tone: 'active', word: 'With its worker' },
  retry_wait: { tone: 'held', word: 'Tries again soon' },
  completed: { tone: 'done', word: 'Completed' },
  failed: { tone: 'failed', word: 'Failed' },
  skipped: { tone: 'idle', word: 'Will not run' },
  compensated: { tone: 'idle', word: 'Undone' },
};

export function stepStanding(
  step: Pick<StepState, 'status'> & {
    skippedBecause?: string | null | undefined;
    ballots?: Ballot[];
    awaitedSignal?: string | null | undefined;
  },
): Standing {
  if (step.awaitedSignal && step.status === 'waiting') return { tone: 'active', word: 'Waits for a signal' };
  if (step.status === 'skipped' && step.skippedBecause) return { tone: 'idle', word: 'Skipped' };
  if (step.status === 'failed' && step.ballots?.some((ballot) => !ballot.isFor)) {
    return { tone: 'refused', word: 'Rejected' };
  }
  return STEPS[step.status] ?? unknown(step.status);
}

/** How an execution stood at a moment of its history. */
export function standingOf(state: State): Standing {
  const steps = [...state.steps.values()];
  const waitingFor: ExecutionSummary['waitingFor'] = [];
  if (steps.some((step) => step.status === 'blocked')) waitingFor.push('approval');
  else if (steps.some((step) => step.status === 'started')) waitingFor.length = 0;
  else if (steps.some((step) => step.hold)) waitingFor.push('hold');
  else if (steps.some((step) => step.status === 'retry_wait')) waitingFor.push('retry');
  else if (steps.some((step) => step.awaitedSignal)) waitingFor.push('signal');
  else if (steps.some((step) => step.status === 'waiting')) waitingFor.push('completion');
  if (state.status === 'verified' && state.start === 'manual' && !state.runId) waitingFor.push('start');
  return standing({
    status: state.status,
    waitingFor,
    errorCode: state.failure?.code ?? null,
    mode: state.isObserved ? 'observe' : null,
  });
}

export const RISK: Record<RiskTier, string> = {
  low: 'Low risk',
  medium: 'Medium risk',
  high: 'High risk',
  blocked: 'Blocked',
};

const list = (items: string[], word: string) =>
  items.length < 2 ? (items[0] ?? '') : `${items.slice(0, -1).join(', ')} ${word} ${items.at(-1)}`;

/** Who may vote, such as "two people with the grant team.finance". */
export function voters(eligible: Eligible[], quorum = 1): string {
  const people = eligible.flatMap((one) => ('principal' in one ? [one.principal] : []));
  const grants = eligible.flatMap((one) => ('grant' in one ? [one.grant] : []));
  const named = grants.filter((grant) => grant !== 'execution.approve');
  const count = quorum === 1 ? '' : `${quorum === 2 ? 'two' : quorum} of `;
  const parts = [...people];
  if (grants.length > named.length) parts.push(quorum === 1 ? 'an approver' : 'the approvers');
  if (named.length > 0)
    parts.push(`${quorum === 1 ? 'somebody' : 'those'} with the grant ${list(named, 'or')}`);
  return count + (list(parts, 'or') || 'an approver');
}

const lower = (text: string) => text.charAt(0).toLowerCase() + text.slice(1);
/**
 * The reason that matters most; the others stand with the step. In mode `assist`, policy gives its own reason
 * first, and that one would let the step run by itself.
 */
function because(reasons: string[]): string {
  const all = reasons.flatMap(eachOf);
  const reason = all.find((one) => one.includes('`assist`')) ?? all[0];
  return reason ? `, because ${lower(reason.replaceAll('`', ''))}` : '';
}

/** Verdict, risk, and what it waits for or how it ended, in one sentence. */
export function sentence(state: State, now: number): string {
  const risk = state.tier && state.tier !== 'blocked' ? `${RISK[state.tier]}: ` : '';
  const told = tell(state, now);
  return `${risk ? risk + lower(told) : told}.`;
}

function tell(state: State, now: number): string {
  const steps = [...state.steps.values()];
  /** In the first second it has not waited yet: it waits. */
  const long = (at: number, verb: string, past: string) =>
    now - at < 1000 ? verb : `Has ${past} ${age(now - at)}`;
  const word = state.word?.reason ? `: “${shorten(state.word.reason)}”` : '';
  switch (state.status) {
    case 'received':
      return 'Received, and a plan is being made';
    case 'awaiting_draft':
      return `${long(state.at, 'Waits', 'waited')} for a planner to offer a plan`;
    case 'drafted':
    case 'compiled':
      return 'Policy is judging the plan';
    case 'verified':
      return state.start === 'manual' && !state.runId
        ? `${long(state.at, 'Waits', 'waited')} for somebody to start it`
        : 'Permitted, and about to start';
    case 'paused':
      return `Paused by ${state.word?.by ?? 'somebody'} ${age(now - state.at)} ago${word}`;
    case 'stopping':
      if (steps.some((step) => step.undoes && isTold(step))) {
        return state.word ? `Rolling back after ${state.word.by} stopped it${word}` : 'Rolling back';
      }
      return state.word
        ? `${state.word.by} stopped it, and what is under way ends${word}`
        : 'Stops, and what is under way ends';
    case 'completed': {
      if (state.isObserved) return `Judged and not run${because(state.reasons)}`;
      const took = duration(state.at - (state.startedAt ?? state.createdAt));
      const approvers = [...new Set(steps.flatMap((step) => step.ballots.map((ballot) => ballot.by)))];
      return approvers.length > 0
        ? `Completed in ${took}, with the approval of ${list(approvers, 'and')}`
        : `Completed by itself in ${took}${because(state.reasons)}`;
    }
    case 'rejected':
      return state.findings.length > 0
        ? `The plan was refused with ${state.findings.length === 1 ? 'one fault' : `${state.findings.length} faults`}, and nothing ran`
        : `The plan was refused and nothing ran${because(state.reasons)}`;
    case 'failed':
      return failure(state, word);
    case 'corrupt':
      return 'The history does not hold together, and nothing more is done';
    case 'blocked':
    case 'running':
      return running(steps, now, long);
    default:
      return unknown(state.status).word;
  }
}

function running(
  steps: StepState[],
  now: number,
  long: (at: number, verb: string, past: string) => string,
): string {
  const blocked = steps.filter((step) => step.block);
  blocked.sort((a, b) => (a.block?.expiresAt ?? 0) - (b.block?.expiresAt ?? 0));
  const [first] = blocked;
  if (first?.block) {
    const { block } = first;
    const others = blocked.length > 1 ? ` and ${blocked.length - 1} more` : '';
    const left = block.quorum - new Set(first.ballots.map((ballot) => ballot.by)).size;
    const who = voters(block.eligible, Math.max(1, left));
    return `${long(block.since, 'Waits', 'waited')} for ${who} to decide on ${first.id}${others}${because([block.reason])}`;
  }
  const busy = steps.filter((step) => step.status === 'started' || step.status === 'waiting');
  const signals = busy.flatMap((step) => step.awaitedSignal ?? []);
  if (busy.length > 0 && signals.length === busy.length)
    return `Waits for the signal ${list([...new Set(signals)], 'and')}`;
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
      ? `Runs ${names}`
      : `Has run ${names} for ${age(now - from)}`;
  }
  const hold = steps.find((step) => step.hold)?.hold;
  if (hold) {
    const why = hold.reason ? `: “${shorten(hold.reason)}”` : '';
    return `${long(Date.parse(hold.placedAt), 'Held', 'been held')} by ${hold.placedBy}${why}`;
  }
  const retry = steps.find((step) => step.status === 'retry_wait');
  if (retry) {
    const soon =
      retry.nextAttemptAt && retry.nextAttemptAt > now ? ` in ${age(retry.nextAttemptAt - now)}` : '';
    if (retry.error?.code === 'NO_WORKER')
      return `Waits for a worker that serves ${actionName(retry.uses, retry.action) || retry.id}`;
    return `Tries ${retry.id} again${soon}, after ${retry.error?.code ?? 'a failure'}`;
  }
  return 'About to go on with the next step';
}

function failure(state: State, word: string): string {
  const { code, message, stepId } = state.failure ?? { code: '' };
  const at = stepId ? ` ${stepId}` : '';
  switch (code) {
    case 'CANCELLED':
      return `Cancelled${state.word ? ` by ${state.word.by}` : ''}${word}`;
    case 'APPROVAL_REJECTED':
      return `${state.word?.by ?? 'An approver'} rejected${at || ' it'}${word}`;
    case 'APPROVAL_EXPIRED':
      return `Nobody voted on${at || ' it'} in time`;
    case 'POLICY_BLOCKED':
      return `Policy blocked${at || ' it'}${because(state.reasons)}`;
    case 'DEADLINE_EXCEEDED':
      return 'Its deadline passed';
    default: {
      const error = state.steps.get(stepId ?? '')?.error;
      const why = error?.message ?? message;
      const what = stepId ? `Failed at ${stepId}` : 'Failed';
      return `${what} with ${error?.code ?? code}${why ? `: ${shorten(why.replaceAll('`', ''))}` : ''}`;
    }
  }
}

/** What a hold covers, in words. */
export function covered(scope: string): string {
  const [kind, ...rest] = scope.split(':');
  const name = rest.join(':');
  if (kind === 'skill') return `Skill ${name}`;
  if (kind === 'publisher') return `Every skill of ${name}`;
  if (kind === 'actor') return `Everything that ${name} asks for`;
  return 'Everything new';
}

/** The name of an action, without the digest of the skill's content: "support.refunds@1.0.0/refund". */
export function actionName(uses: string, action: string): string {
  const [skill = ''] = uses.split('#');
  return skill === '' || skill.includes('/') ? skill : `${skill}/${action}`;
}

/** Several reasons come as one text. */
export const eachOf = (reason: string) => reason.replace(/\.$/, '').split('; ');

/** A reason as a sentence of its own. */
export const sentenceCase = (text: string) =>
  `${text.charAt(0).toUpperCase()}${text.slice(1).replace(/\.$/, '')}.`;

export function shorten(text: string, length = 140): string {
  return text.length > length ? `${text.slice(0, length).trimEnd()}…` : text.replace(/\.$/, '');
}

/** What a person said became of a step, after "it". */
export const RESOLUTIONS: Record<Resolution, string> = {
  done: 'was done',
  not_done: 'was not done',
  retry: 'is to be done again',
};

/** What an event says, in a few words. Names of people and steps are shown beside it. */
export function happening({ event, data }: Moment): string {
  const attempt = data.attempt ? `attempt ${data.attempt}` : 'an attempt';
  switch (event) {
    case 'intent.received':
      return 'asked for it';
    case 'plan.draft.requested':
      return 'A plan is asked for';
    case 'plan.drafted':
      return 'offered a plan';
    case 'plan.compiled':
      return `Plan of ${data.stepCount === 1 ? 'one step' : `${data.stepCount} steps`}`;
    case 'plan.verification.requested':
      return 'asked to have the plan judged again';
    case 'plan.verified':
      return `Policy says: ${data.verdict === 'autonomous' ? 'runs by itself' : data.verdict === 'assist' ? 'needs people' : 'blocked'}, ${String(data.riskTier)} risk`;
    case 'plan.rejected':
      return 'Plan refused';
    case 'execution.start.requested':
      return 'asked to start it';
    case 'execution.started':
      return 'Run started';
    case 'execution.held':
      return 'Waits until a hold is lifted';
    case 'execution.signalled':
      return `sent ${String(data.name)}`;
    case 'execution.caller.reported':
      return data.state === 'collected'
        ? 'collected the result'
        : data.state === 'waiting'
          ? 'reconnected'
          : 'disconnected';
    case 'execution.commented':
      return data.text === undefined ? 'commented' : `said: ${String(data.text)}`;
    case 'execution.step.proposed':
      return data.reason === 'policy_changed' ? 'Judged again: policy changed' : 'Inputs are known';
    case 'execution.step.judged':
      return `Policy says: ${data.verdict === 'autonomous' ? 'runs by itself' : data.verdict === 'assist' ? 'needs people' : 'blocked'}`;
    case 'execution.step.blocked':
      return 'Waits for approval';
    case 'execution.approved':
      return 'approved';
    case 'execution.rejected':
      return 'rejected';
    case 'execution.step.started':
      return data.takeover ? `Taken over, ${attempt}` : `Started, ${attempt}`;
    case 'execution.step.accepted':
      return 'Its worker completes it later';
    case 'execution.step.reported':
      return `Reported as ${String(data.outcome)}`;
    case 'execution.step.corrected':
      return 'corrected the inputs';
    case 'execution.step.reopened':
      return 'wants it done again';
    case 'execution.step.resolved':
      return `said that it ${RESOLUTIONS[data.resolution as Resolution] ?? 'was looked at'}`;
    case 'execution.step.completed':
      return 'Completed';
    case 'execution.step.skipped':
      return 'Skipped';
    case 'execution.step.compensated':
      return 'Undone';
    case 'execution.step.failed':
      return `Failed with ${String(data.errorCode)}${data.nextAttemptAt ? ', to be tried again' : ''}`;
    case 'execution.cancel.requested':
      return 'cancelled';
    case 'execution.paused':
      return 'paused';
    case 'execution.resumed':
      return 'resumed';
    case 'execution.retry.requested':
      return Array.isArray(data.compensations) ? 'retried a compensation' : 'asked to try again';
    case 'execution.stopping':
      return 'Stopping';
    case 'execution.completed':
      return 'Completed';
    case 'execution.failed':
      return `Ended with ${String(data.errorCode)}`;
    case 'skill.install.requested':
      return 'asked to install a skill';
    case 'skill.installed':
      return 'Skill installed';
    case 'skill.rejected':
      return 'Skill refused';
    case 'skill.disabled':
      return 'disabled a skill';
    case 'policy.activation.requested':
      return 'asked to activate a policy';
    case 'policy.activated':
      return 'Policy decides from now on';
    case 'policy.refused':
      return 'Policy refused';
    case 'budget.updated':
      return budgetChange(data);
    case 'hold.placed':
      return `placed a hold: ${covered(String(data.scope))}`;
    case 'hold.lifted':
      return `lifted a hold: ${covered(String(data.scope))}`;
    case 'incident.raised':
      return `Incident: ${String(data.code).replaceAll('_', ' ').toLowerCase()}`;
    case 'incident.resolved':
      return 'resolved an incident';
    default:
      return event.replaceAll('.', ' ').replaceAll('_', ' ');
  }
}

/** The tone of an event on the slider. */
export function eventTone({ event, data }: Moment): Tone {
  if (event === 'execution.step.blocked') return 'person';
  if (
    event === 'execution.approved' ||
    event === 'execution.step.completed' ||
    event === 'execution.completed'
  )
    return 'done';
  if (event === 'execution.rejected' || event === 'plan.rejected') return 'refused';
  if (event === 'execution.failed') return ENDS[String(data.errorCode)]?.tone ?? 'failed';
  if (event === 'execution.step.failed' || event === 'incident.raised') return 'failed';
  if (event === 'skill.rejected' || event === 'policy.refused') return 'refused';
  if (/^(?:skill\.installed|policy\.activated|incident\.resolved)$/.test(event)) return 'done';
  if (event === 'execution.held' || event === 'hold.placed') return 'held';
  if (event === 'execution.paused' || event === 'execution.cancel.requested') return 'held';
  if (event === 'execution.step.started' || event === 'execution.started') return 'active';
  return 'idle';
}

/** Display text and tones for stored events. */
import type { Json, JsonObject } from '../api/json';
import type { Eligible, Resolution } from '../api/types';
import { itemCount } from './batch';
import { budgetChange } from './budget';
import { type HistoryEvent, isDrop, POLL_PENDING } from './history';
import { incidentHeadline } from './incident';
import { describeApprovers, describeHoldScope, RESOLUTIONS, STOPS, type Tone } from './labels';

const NOT_CONFIRMED = 'NOT_CONFIRMED';

function teamChange({ added, removed }: JsonObject): string {
  const describe = (verb: string, people: Json | undefined) => {
    const all = (people ?? []) as unknown as Eligible[];
    const names = all.map((one) => describeApprovers([one]));
    return names.length > 0 ? [`${verb} ${names.join(', ')}`] : [];
  };
  return `Approvers changed: ${[...describe('added', added), ...describe('removed', removed)].join('; ')}`;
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
      return `Policy verdict: ${describeVerdict(data)}, ${String(data.riskTier)} risk`;
    case 'plan.rejected':
      return data.cause === 'policy' ? 'Denied' : 'Plan rejected';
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
    case 'execution.step.answered':
      return `reported that ${String(data.endUser ?? 'the end user')} ${data.confirmed ? 'confirmed' : 'declined'} the call`;
    case 'execution.step.compared':
      return 'Compared with other requests';
    case 'execution.commented':
      return data.text === undefined ? 'commented' : `commented: ${String(data.text)}`;
    case 'execution.step.proposed':
      return data.reason === 'policy_changed' ? 'Re-evaluating after a policy change' : 'Inputs resolved';
    case 'execution.step.judged':
      return `Policy verdict: ${describeVerdict(data)}`;
    case 'execution.step.blocked':
      return 'Waiting for approval';
    case 'execution.approved':
      return 'approved';
    case 'execution.rejected':
      return isDrop(entry) ? 'dropped the item' : 'rejected';
    case 'execution.batch.started':
      return `Batch started with ${itemCount(Number(data.items))}`;
    case 'execution.batch.finished':
      return `Batch finished: ${itemCount(Number(data.completed))} completed${data.failed ? `, ${data.failed} failed` : ''}`;
    case 'execution.approvers.changed':
      return teamChange(data);
    case 'execution.vote.lapsed':
      return `A vote lapsed: ${String(data.approver ?? data.voter)} ${data.cause === 'revoked' ? 'was revoked' : 'is no longer eligible'}`;
    case 'execution.step.queued':
      return `Queued for ${describeLimit(data.limit)}`;
    case 'execution.connection.requested':
      return 'Waiting for the user to connect an account';
    case 'execution.step.offered':
      return 'Offered to its caller';
    case 'execution.step.claimed':
      return 'claimed the step';
    case 'execution.step.started':
      return data.takeover ? `Taken over, ${attempt}` : `Started, ${attempt}`;
    case 'execution.question.asked':
      return `The tool sent a question to the ${data.kind === 'sampling' ? 'model' : 'user'}`;
    case 'execution.question.answered':
      return "responded to the tool's question";
    case 'execution.step.accepted':
      return 'Accepted for asynchronous completion';
    case 'execution.step.reported':
      if (data.errorCode === NOT_CONFIRMED) return 'Reported as not confirmed';
      return `Reported as ${String(data.outcome)}`;
    case 'execution.step.corrected':
      return 'corrected the inputs';
    case 'execution.step.reopened':
      return 'reopened the step';
    case 'execution.step.resolved':
      return `resolved the step as ${RESOLUTIONS[data.resolution as Resolution] ?? 'reviewed'}`;
    case 'execution.step.completed':
      return 'Done';
    case 'execution.step.skipped':
      return 'Skipped';
    case 'execution.step.compensated':
      return 'Undone';
    case 'execution.step.failed':
      if (data.errorCode === NOT_CONFIRMED) return 'Not confirmed';
      if (data.errorCode === POLL_PENDING) return 'Polled, condition not met yet';
      if (data.nextAttemptAt) return 'Attempt failed, retry scheduled';
      return data.outcome === 'unknown' ? 'Outcome unknown' : 'Attempt failed';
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
      return 'Done';
    case 'execution.failed':
      return STOPS[String(data.errorCode)]?.label ?? 'Failed';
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
    case 'policy.erasure.completed':
      return 'Bytes of erased data deleted';
    case 'policy.retention.changed':
      return 'changed retention';
    case 'policy.backup.set':
      return data.acceptedUntil ? 'let calls run without their backup' : 'made calls wait for their backup';
    case 'policy.refused':
      return 'Policy rejected';
    case 'budget.updated':
      return budgetChange(data);
    case 'budget.slots.updated':
      return `Slots in use: ${Array.isArray(data.holders) ? data.holders.length : 0} for ${describeLimit(data.limit)}`;
    case 'budget.repeats.updated':
      return 'A repetition will be checked against this call';
    case 'principal.added':
      return byActor('added a principal', 'Principal added');
    case 'principal.changed':
      return byActor('changed permissions', 'Permissions changed');
    case 'principal.tokens.changed':
      return byActor('changed tokens', 'Tokens changed');
    case 'principal.connection.changed':
      return `changed an account at ${String(data.skill)}`;
    case 'principal.revoked':
      return byActor('revoked a principal', 'Principal revoked');
    case 'hold.placed':
      return `placed a hold: ${describeHoldScope(String(data.scope))}`;
    case 'hold.lifted':
      return `lifted a hold: ${describeHoldScope(String(data.scope), Number(data.revocation ?? 0))}`;
    case 'incident.raised':
      return incidentHeadline(String(data.code));
    case 'incident.resolved':
      return 'resolved an incident';
    default:
      return event.replaceAll('.', ' ').replaceAll('_', ' ');
  }
}

/** The tone of an event on the slider. */
export function eventTone({ event, data }: HistoryEvent): Tone {
  if (event === 'execution.step.blocked') return 'person';
  if (data.errorCode === POLL_PENDING || data.errorCode === NOT_CONFIRMED) return 'idle';
  if (event === 'execution.batch.started') return 'active';
  if (event === 'execution.batch.finished') return data.failed ? 'failed' : 'done';
  if (
    event === 'execution.approved' ||
    event === 'execution.step.completed' ||
    event === 'execution.completed'
  )
    return 'done';
  if (event === 'execution.rejected' || event === 'plan.rejected') return 'refused';
  if (event === 'execution.failed') return STOPS[String(data.errorCode)]?.tone ?? 'failed';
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

/** Describes the verdict on a step or a plan. */
function describeVerdict(data: JsonObject): string {
  if (data.verdict !== 'autonomous') return data.verdict === 'assist' ? 'requires approval' : 'denied';
  const verdicts = [data, ...Object.values((data.steps ?? {}) as JsonObject)] as JsonObject[];
  return verdicts.some((one) => one.confirmation)
    ? 'requires the end user’s confirmation'
    : 'runs automatically';
}

function describeLimit(limit: Json | undefined): string {
  const { of, max } = (limit ?? {}) as JsonObject;
  if (of === 'core.backup') return 'the backup';
  if (of === 'core.server') return 'its turn at the server';
  return `${String(of)} (concurrency limit: ${String(max)})`;
}

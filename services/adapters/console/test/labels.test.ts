import { expect, test } from 'vitest';
import type { JsonObject } from '../src/api/json';
import { axisOf } from '../src/model/axis';
import { describeEvent } from '../src/model/event-text';
import { type HistoryEvent, stateAt, statusAfter } from '../src/model/history';
import { describeApprovers, stepLabel } from '../src/model/labels';
import { age, duration } from '../src/model/time';

/** A refund that waits for approval, is approved, fails once, and then completes. */
function refund(): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  const add = (at: number, event: string, data: JsonObject = {}, stepId?: string, actorId?: string) =>
    events.push({
      version: events.length + 1,
      at,
      event,
      data,
      stepId,
      actorId,
      status: statusAfter(event, data, events.at(-1)?.status ?? 'received'),
    });
  const verdict = {
    verdict: 'assist',
    tier: 'medium',
    reasons: ['moving money requires approval'],
    policyIds: [],
  };
  add(0, 'intent.received', { text: 'Refund it' }, undefined, 'submitter');
  add(10, 'plan.compiled', {
    plan: { steps: [{ id: 'refund', uses: 'shop/refund', action: 'refund', needs: [] }] },
  });
  add(20, 'plan.verified', { verdict: 'assist', riskTier: 'medium', steps: { refund: verdict } });
  add(30, 'execution.started', { runId: 'x:1' });
  add(
    40,
    'execution.step.blocked',
    {
      reason: 'moving money requires approval',
      approval: { eligible: [{ grant: 'team.finance' }], quorum: 1 },
    },
    'refund',
  );
  add(180_040, 'execution.approved', { note: 'seen' }, 'refund', 'approver');
  add(180_050, 'execution.step.started', { attempt: 1 }, 'refund');
  add(
    180_150,
    'execution.step.failed',
    { errorCode: 'DOWN', nextAttemptAt: '1970-01-01T00:03:02Z' },
    'refund',
  );
  add(182_000, 'execution.step.started', { attempt: 2 }, 'refund');
  add(182_100, 'execution.step.completed', { output: { id: 7 } }, 'refund');
  add(182_110, 'execution.completed', {});
  return events;
}

const refundLabel = (history: HistoryEvent[], version?: number) =>
  stepLabel(stateAt(history, version).steps.get('refund') ?? { status: 'pending' }).label;

test('labels a step at each point in its history', () => {
  expect([5, 7, 8, undefined].map((version) => refundLabel(refund(), version))).toEqual([
    'Waiting for approval',
    'Running',
    'Retry scheduled',
    'Done',
  ]);
});

test('a decision or an unknown outcome is never labelled as a failure', () => {
  const failed = (code: string) => stepLabel({ status: 'failed', error: { code } }).label;
  expect(['APPROVAL_REJECTED', 'POLICY_BLOCKED', 'APPROVAL_EXPIRED', 'DOWN'].map(failed)).toEqual([
    'Rejected',
    'Denied',
    'Expired',
    'Failed',
  ]);
  expect(stepLabel({ status: 'failed', hasUnknownOutcome: true }).label).toBe('Outcome unknown');
});

test('distinguishes a skipped step from one that will not run', () => {
  const steps: JsonObject[] = [
    { id: 'a', needs: [], when: { cel: 'steps.b.output', engine: 1 } },
    { id: 'b', needs: [], after: ['a'] },
  ];
  const history: { event: string; data: JsonObject; stepId?: string }[] = [
    { event: 'intent.received', data: {} },
    { event: 'plan.compiled', data: { plan: { steps } } },
    { event: 'execution.step.skipped', data: { reason: 'its condition is false' }, stepId: 'a' },
    { event: 'execution.failed', data: {} },
  ];
  const events = history.map(
    (it, index): HistoryEvent => ({ ...it, version: index + 1, at: index, status: 'running' }),
  );
  const [a, b] = [...stateAt(events).steps.values()];
  expect(a && [a.when, a.skippedBecause, stepLabel(a).label]).toEqual([
    'steps.b.output',
    'its condition is false',
    'Skipped',
  ]);
  expect(b && [b.needs, stepLabel(b).label]).toEqual([['a'], 'Not run']);
});

test('distinguishes waiting time from running time', () => {
  const step = stateAt(refund()).steps.get('refund');
  expect(step?.spans.map(({ kind, from, to }) => [kind, (to ?? 0) - from])).toEqual([
    ['person', 180_000],
    ['run', 100],
    ['retry', 1850],
    ['run', 100],
  ]);
  expect(step?.output).toEqual({ id: 7 });
  expect(step?.attempts).toBe(2);
});

test('describes the eligible approvers', () => {
  expect(describeApprovers([{ grant: 'execution.approve' }])).toBe('an approver');
  expect(describeApprovers([{ principal: 'lead' }, { principal: 'deputy' }])).toBe('lead or deputy');
  expect(describeApprovers([{ grant: 'team.finance' }], 2)).toBe('two of team finance');
});

test('formats durations', () => {
  expect([0, 38, 1234, 59_999, 61_000, 7_500_000, 90_000_000].map(duration)).toEqual([
    '0 ms',
    '38 ms',
    '1.2 s',
    '59 s',
    '1 min',
    '2 h 5 min',
    '1 day',
  ]);
  expect(age(-500)).toBe('0 s');
});

test('the axis shows a step of milliseconds beside a wait of hours', () => {
  const times = [0, 20, 7_200_000, 7_200_030];
  const axis = axisOf(times, 7_200_030);
  expect(axis.places.map((place) => axis.nearest(place))).toEqual([0, 1, 2, 3]);
  expect(axis.at(20) - axis.at(0)).toBeGreaterThan(0.04);
  expect(axis.at(7_200_000) - axis.at(20)).toBeGreaterThan(0.6);
  expect(axis.at(99_999_999)).toBe(1);
});

test('applies a manual resolution to a step', () => {
  const history = refund().slice(0, 7);
  const add = (event: string, data: JsonObject, stepId?: string, actorId?: string) =>
    history.push({
      version: history.length + 1,
      at: 200_000 + history.length,
      event,
      data,
      stepId,
      actorId,
      status: statusAfter(event, data, history.at(-1)?.status ?? 'received'),
    });
  add('execution.step.failed', { errorCode: 'TIMEOUT', outcome: 'unknown' }, 'refund');
  add('execution.failed', { errorCode: 'STEP_FAILED', stepId: 'refund' });
  expect(stateAt(history).steps.get('refund')).toMatchObject({ status: 'failed', hasUnknownOutcome: true });
  const data = { resolution: 'done', output: { id: 7 }, reason: 'the bank says so' };
  add('execution.step.resolved', data, 'refund', 'grace');
  add('execution.retry.requested', {}, undefined, 'grace');
  expect(stateAt(history).steps.get('refund')).toMatchObject({
    status: 'completed',
    hasUnknownOutcome: false,
    output: { id: 7 },
    resolved: { by: 'grace', resolution: 'done', reason: 'the bank says so' },
  });
});

/** Continues the refund from its approval request. Each entry is an event, its data and its actor. */
function afterRequest(quorum: number, ...more: [string, JsonObject, string?][]): HistoryEvent[] {
  const history = refund().slice(0, 4);
  const request = {
    reason: 'it moves money',
    approval: { eligible: [{ grant: 'execution.approve' }], quorum },
  };
  for (const [event, data, actorId] of [['execution.step.blocked', request] as const, ...more]) {
    history.push({
      version: history.length + 1,
      at: 40,
      event,
      data,
      actorId,
      stepId: 'refund',
      status: 'running',
    });
  }
  return history;
}

const refundStep = (history: HistoryEvent[]) => stateAt(history).steps.get('refund');

test('a lapsed vote does not count toward the quorum', () => {
  const history = afterRequest(
    2,
    ['execution.approved', { by: { id: 'ann', via: 'portal' } }, 'ann'],
    ['execution.vote.lapsed', { voter: 'portal', cause: 'revoked' }],
    ['execution.approved', {}, 'bob'],
  );
  expect(refundStep(history)).toMatchObject({ status: 'blocked', castVotes: [{ by: 'bob' }] });
});

test('a step is no longer permitted when a vote lapses after the quorum', () => {
  const history = afterRequest(
    1,
    ['execution.approved', {}, 'ann'],
    ['execution.vote.lapsed', { voter: 'ann' }],
  );
  expect(refundStep(history)).toMatchObject({ status: 'pending', castVotes: [], block: undefined });
});

test('a step is queued until it starts or is held', () => {
  const hold = { scope: 'actor:bot', revocation: 1, placedBy: 'root', placedAt: '1970-01-01T00:00:00Z' };
  const queued: [string, JsonObject] = ['execution.step.queued', { limit: { of: 'shop', max: 2 } }];
  const history = afterRequest(
    1,
    ['execution.approved', {}, 'ann'],
    queued,
    ['execution.held', { held: [{ hold, steps: ['refund'] }] }],
    queued,
    ['execution.step.started', { attempt: 1 }],
  );
  const labels = [7, 8, 9, 10].map((version) => refundLabel(history, version));
  expect(labels).toEqual(['Queued', 'On hold', 'Queued', 'Running']);
  expect(history.map(describeEvent)).toContain('Queued for shop (concurrency limit: 2)');
  expect(refundStep(history)?.queuedFor).toBeUndefined();
});

import { expect, test } from 'vitest';
import type { Members } from '../src/api/json';
import { axisOf } from '../src/model/axis';
import { type Moment, stateAt, statusAfter } from '../src/model/history';
import { age, duration } from '../src/model/time';
import { sentence, standingOf, stepStanding, voters } from '../src/model/words';

/** A refund that waits for a person, is approved, fails once, and is completed. */
function refund(): Moment[] {
  const moments: Moment[] = [];
  const add = (at: number, event: string, data: Members = {}, stepId?: string, actorId?: string) =>
    moments.push({
      version: moments.length + 1,
      at,
      event,
      data,
      stepId,
      actorId,
      status: statusAfter(event, data, moments.at(-1)?.status ?? 'received'),
    });
  const verdict = {
    verdict: 'assist',
    tier: 'medium',
    reasons: ['moving money needs a human'],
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
    { reason: 'moving money needs a human', approval: { eligible: [{ grant: 'team.finance' }], quorum: 1 } },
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
  return moments;
}

test('says in one sentence what it waits for, and how it ended', () => {
  const history = refund();
  expect(sentence(stateAt(history, 5), 180_040)).toBe(
    'Medium risk: has waited 3 min for somebody with the grant team.finance to decide on refund, because moving money needs a human.',
  );
  expect(sentence(stateAt(history, 8), 181_000)).toBe('Medium risk: tries refund again in 1 s, after DOWN.');
  expect(sentence(stateAt(history), 200_000)).toBe(
    'Medium risk: completed in 3 min, with the approval of approver.',
  );
  expect(standingOf(stateAt(history, 5))).toEqual({ tone: 'person', word: 'Waits for approval' });
});

test('says who holds it, since when and why', () => {
  const history = refund().slice(0, 4);
  const hold = {
    scope: 'skill:shop',
    placedBy: 'root',
    placedAt: '1970-01-01T00:00:00Z',
    reason: 'refunds go out twice',
  };
  const held = { held: [{ hold, steps: ['refund'] }] };
  history.push({ version: 5, at: 40, event: 'execution.held', data: held, status: 'running' });
  expect(sentence(stateAt(history), 300_000)).toBe(
    'Medium risk: has been held 5 min by root: “refunds go out twice”.',
  );
  expect(standingOf(stateAt(history))).toEqual({ tone: 'held', word: 'On hold' });
  const goesOn = { version: 6, at: 50, event: 'execution.step.started', data: {}, stepId: 'refund' };
  history.push({ ...goesOn, status: 'running' });
  expect(standingOf(stateAt(history))).toEqual({ tone: 'active', word: 'Running' });
});

test('tells a step that was skipped from one that will not run', () => {
  const steps: Members[] = [
    { id: 'a', needs: [], when: { cel: 'steps.b.output', engine: 1 } },
    { id: 'b', needs: [], after: ['a'] },
  ];
  const history: { event: string; data: Members; stepId?: string }[] = [
    { event: 'intent.received', data: {} },
    { event: 'plan.compiled', data: { plan: { steps } } },
    { event: 'execution.step.skipped', data: { reason: 'its condition is false' }, stepId: 'a' },
    { event: 'execution.failed', data: {} },
  ];
  const moments = history.map(
    (it, index): Moment => ({ ...it, version: index + 1, at: index, status: 'running' }),
  );
  const [a, b] = [...stateAt(moments).steps.values()];
  expect(a && [a.when, a.skippedBecause, stepStanding(a).word]).toEqual([
    'steps.b.output',
    'its condition is false',
    'Skipped',
  ]);
  expect(b && [b.needs, stepStanding(b).word]).toEqual([['a'], 'Will not run']);
});

test('tells waiting from running', () => {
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

test('names who may vote', () => {
  expect(voters([{ grant: 'execution.approve' }])).toBe('an approver');
  expect(voters([{ principal: 'lead' }, { principal: 'deputy' }])).toBe('lead or deputy');
  expect(voters([{ grant: 'team.finance' }], 2)).toBe('two of those with the grant team.finance');
});

test('lengths of time', () => {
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

test('takes the word of a person for what became of a step', () => {
  const history = refund().slice(0, 7);
  const add = (event: string, data: Members, stepId?: string, actorId?: string) =>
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
  expect(stateAt(history).steps.get('refund')).toMatchObject({ status: 'failed', isDoubtful: true });
  const data = { resolution: 'done', output: { id: 7 }, reason: 'the bank says so' };
  add('execution.step.resolved', data, 'refund', 'grace');
  add('execution.retry.requested', {}, undefined, 'grace');
  expect(stateAt(history).steps.get('refund')).toMatchObject({
    status: 'completed',
    isDoubtful: false,
    output: { id: 7 },
    resolved: { by: 'grace', resolution: 'done', reason: 'the bank says so' },
  });
});

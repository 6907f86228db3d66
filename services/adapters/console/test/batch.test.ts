import { expect, test } from 'vitest';
import type { JsonObject } from '../src/api/json';
import type { Status, StepSummary } from '../src/api/types';
import { findStep, itemsNeedingAttention } from '../src/model/batch';
import { describeEvent, eventTone } from '../src/model/event-text';
import { createReplay, type HistoryEvent, stateAt, statusAfter } from '../src/model/history';
import { stepLabel } from '../src/model/labels';

function execution(steps: JsonObject[]) {
  const events: HistoryEvent[] = [
    { version: 1, at: 0, event: 'plan.compiled', status: 'compiled', data: { plan: { steps } } },
  ];
  const add = (name: string, stepId?: string, data: JsonObject = {}, status?: Status) => {
    const event = `execution.${name}`;
    const entry = {
      version: events.length + 1,
      at: 0,
      event,
      stepId,
      data,
      actorId: 'ann',
      status: status ?? statusAfter(event, data, events.at(-1)?.status ?? 'received'),
    };
    events.push(entry);
    return entry;
  };
  add('started');
  const replay = createReplay([]);
  const state = (version?: number) => replay(events, version);
  const step = (id: string) => findStep(state(), id) ?? expect.unreachable(`no step ${id}`);
  return { events, add, state, step, label: (id: string) => stepLabel(step(id)).label };
}

/** A batch that is waiting for approval. Its last item is skipped. */
function batch(length: number) {
  const run = execution([
    { id: 'pay', batch: {} },
    { id: 'pay-undo', undoes: 'pay' },
  ]);
  run.add('step.proposed', 'pay', {
    inputs: { items: [...Array.from({ length }, (_, cents) => ({ cents })), null] },
  });
  run.add('step.blocked', 'pay');
  const start = () => {
    run.add('approved', 'pay');
    run.add('batch.started', 'pay', { items: length + 1 });
  };
  return { ...run, start };
}

test('dropping an item keeps the approval of its batch open', () => {
  const { add, step, label } = batch(3);
  expect(describeEvent(add('rejected', 'pay-1', { reason: 'duplicate' }, 'blocked'))).toBe(
    'dropped the item',
  );
  expect([label('pay'), label('pay-1')]).toEqual(['Waiting for approval', 'Dropped']);
  expect(step('pay').batch).toMatchObject({ remaining: 2, skipped: 1, dropped: [{ reason: 'duplicate' }] });
  expect(describeEvent(add('rejected', 'pay'))).toBe('rejected');
});

test('items that failed or need a vote stay reachable, and a retry resumes the batch', () => {
  const { add, start, state, step, label } = batch(11);
  start();
  add('step.failed', 'pay-10');
  add('step.completed', 'pay-0');
  add('step.blocked', 'pay-2');
  expect(state().status).toBe('blocked');
  expect(itemsNeedingAttention(state(), 'pay').map(({ id }) => id)).toEqual(['pay-2', 'pay-10']);
  add('failed');
  expect(label('pay')).toBe('Failed');
  add('retry.requested');
  add('started');
  expect(label('pay')).toBe('Running');
  expect(step('pay').batch).toMatchObject({ completed: 1, failed: 0, remaining: 10 });
});

test('a compensation is not counted as an item', () => {
  const { add, start, step } = batch(1);
  start();
  add('step.completed', 'pay-0');
  add('stopping');
  add('step.completed', 'pay-undo-0');
  add('step.compensated', 'pay-0');
  expect(step('pay-undo-0')).toMatchObject({ itemOf: 'pay', undoes: 'pay-0' });
  expect(step('pay')).toMatchObject({ status: 'compensated', batch: { completed: 0, compensated: 1 } });
});

test('a batch is counted without access to payloads', () => {
  const { add, events } = execution([]);
  add('batch.started', 'pay', { items: 2 });
  add('step.completed', 'pay-0');
  const planned: StepSummary = { id: 'pay', uses: 'bank', action: 'pay', status: 'started', attempts: 0 };
  const { batch } = stateAt(events, undefined, [planned]).steps.get('pay') ?? {};
  expect(batch).toMatchObject({ items: 2, completed: 1, remaining: 1 });
});

test('10,000 items are replayed incrementally, and the replay can rewind', () => {
  const { add, start, state, step, events } = batch(10_000);
  start();
  for (let index = 0; index < 10_000; index += 1) {
    add('step.completed', `pay-${index}`);
    expect(state().steps.size).toBe(2);
  }
  expect(state(20)).toEqual(stateAt(events, 20));
  expect(step('pay').batch).toMatchObject({ completed: 10_000, remaining: 0 });
});

test('a poll is not an error until the polls are exhausted', () => {
  const { add, state, step, label } = execution([{ id: 'health' }]);
  add('step.started', 'health');
  const poll = add('step.failed', 'health', { errorCode: 'POLL_PENDING', nextAttemptAt: '1970-01-01' });
  expect([label('health'), state().status, eventTone(poll)]).toEqual(['Polling', 'running', 'idle']);
  expect(step('health').error).toBeUndefined();
  expect(step('health').spans.some((span) => span.isFailed)).toBe(false);
  add('step.failed', 'health', { errorCode: 'POLL_EXHAUSTED' });
  expect(label('health')).toBe('Failed');
});

test('a continued failure survives a retry', () => {
  const { add, label } = execution([{ id: 'badge', continuesOnFailure: true }]);
  add('step.failed', 'badge');
  for (const name of ['failed', 'retry.requested', 'started', 'completed']) add(name);
  expect(label('badge')).toBe('Failed, continued');
});

test('core.date is a timer', () => {
  const { add, label } = execution([{ id: 'day', uses: 'core.date@1.0.0#ab' }]);
  add('step.started', 'day');
  expect(label('day')).toBe('Waiting');
});

test('a retry of a continued batch resumes its failed items, except for dropped ones', () => {
  const { add, start, step, label } = batch(2);
  start();
  for (const id of ['pay-0', 'pay-1']) add('step.failed', id);
  add('batch.finished', 'pay', { failed: 2 });
  add('failed');
  add('step.reopened', 'pay');
  add('retry.requested', undefined, { dropped: ['pay-0'] });
  add('started');
  expect(label('pay-0')).toBe('Dropped');
  expect(step('pay').batch).toMatchObject({ failed: 0, remaining: 1 });
});

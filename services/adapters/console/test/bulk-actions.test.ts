import { expect, test, vi } from 'vitest';
import { appliesTo, findUnstopped, narrowFilter } from '../src/model/bulk-actions';

const executionsById = vi.hoisted(() => vi.fn());
vi.mock('../src/api/activity', () => ({ executionsById }));

test('an action applies only to executions in a suitable status', () => {
  expect(appliesTo('retry', { status: 'failed', errorCode: 'STEP_FAILED' })).toBe(true);
  expect(appliesTo('retry', { status: 'failed', errorCode: 'CANCELLED' })).toBe(false);
  expect(appliesTo('cancel', { status: 'completed' })).toBe(false);
  expect(appliesTo('pause', { status: 'blocked' })).toBe(true);
});

test('a filter is narrowed to applicable executions so that they can be counted', () => {
  const filter = { text: 'refund', statuses: ['failed', 'corrupt'] };
  expect(narrowFilter('cancel', filter)).toBeUndefined();
  expect(narrowFilter('retry', filter)).toMatchObject({ text: 'refund', statuses: ['failed'] });
  expect(narrowFilter('resume', { waitingFor: null })).toEqual({ waitingFor: null, statuses: ['paused'] });
});

test('a retry never reaches beyond the outcome that the list is filtered by', () => {
  expect(narrowFilter('retry', { errorCode: ['APPROVAL_REJECTED'] })).toBeUndefined();
  expect(narrowFilter('retry', { errorCode: ['STEP_FAILED', 'compile'] })?.errorCode).toEqual([
    'STEP_FAILED',
  ]);
});

test('a bulk cancellation reports the calls that are not cancelled once nothing more can be sent', async () => {
  const row = (executionId: string, outcome: string) => ({ executionId, summary: { outcome } });
  executionsById
    .mockResolvedValueOnce([row('stopped', 'cancelled'), row('slow', 'running'), row('paid', 'running')])
    .mockResolvedValueOnce([row('slow', 'cancelled'), row('paid', 'done')]);
  vi.useFakeTimers();
  const found = findUnstopped(['stopped', 'slow', 'paid']);
  await vi.runAllTimersAsync();
  vi.useRealTimers();
  expect(await found).toEqual([row('paid', 'done')]);
  expect(executionsById).toHaveBeenLastCalledWith(['slow', 'paid']);
});

import { expect, test } from 'vitest';
import { appliesTo, narrowFilter } from '../src/model/bulk-actions';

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

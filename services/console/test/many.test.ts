import { expect, test } from 'vitest';
import { fits, narrowed } from '../src/model/many';

test('only those are asked for which it makes sense', () => {
  expect(fits('retry', { status: 'failed', errorCode: 'STEP_FAILED' })).toBe(true);
  expect(fits('retry', { status: 'failed', errorCode: 'CANCELLED' })).toBe(false);
  expect(fits('cancel', { status: 'completed', errorCode: null })).toBe(false);
  expect(fits('pause', { status: 'blocked', errorCode: null })).toBe(true);
});

test('a filter is narrowed to them, so that they can be counted', () => {
  const filter = { text: 'refund', statuses: ['failed', 'corrupt'] };
  expect(narrowed('cancel', filter)).toBeUndefined();
  expect(narrowed('retry', filter)).toMatchObject({ text: 'refund', statuses: ['failed'] });
  expect(narrowed('resume', { waitingFor: null })).toEqual({ waitingFor: null, statuses: ['paused'] });
});

import { expect, test } from 'vitest';
import type { ExecutionRecord, StepSummary } from '../src/api/types';
import { budgetChange, budgetName } from '../src/model/budget';
import { stateOfRecord } from '../src/model/history';
import { isOutputNeeded, resolutionChoices, retryResumesPlan, withRecord } from '../src/model/record';

const step: StepSummary = { id: 'pay', uses: 'bank', action: 'pay', status: 'waiting', attempts: 1 };
const record: ExecutionRecord = {
  executionId: 'e',
  status: 'running',
  createdAt: '',
  updatedAt: '',
  riskTier: 'medium',
  steps: [step],
};

test('the record supplies the awaited signal', () => {
  const current: ExecutionRecord = {
    ...record,
    steps: [{ ...step, awaitedSignal: 'delivered' }],
  };
  const state = withRecord(stateOfRecord(record), current);
  expect(state.steps.get('pay')?.awaitedSignal).toBe('delivered');
});

test('only a stopped request can leave a call that did not happen, and a rollback sends nothing again', () => {
  const choices = (status: ExecutionRecord['status']) =>
    resolutionChoices({ ...record, status }, step).map(
      (one) => one.resolution + (one.staysStopped ? ' only' : ''),
    );
  expect(choices('stopping')).toEqual(['done', 'not_done']);
  expect(choices('running')).toEqual(['done', 'not_done', 'retry']);
  expect(choices('failed')).toEqual(['done', 'not_done', 'not_done only', 'retry']);
});

test('an output is needed only if another step may read it', () => {
  const isNeeded = (other: Partial<StepSummary>, own = step) =>
    isOutputNeeded({ ...record, steps: [step, { ...step, id: 'other', ...other }] }, own);
  expect(isOutputNeeded(record, step)).toBe(false);
  expect(isNeeded({})).toBe(false);
  expect(isNeeded({ needs: ['pay'] })).toBe(true);
  expect(isNeeded({ undoes: 'pay' })).toBe(true);
  expect(isNeeded({ when: 'true' })).toBe(false);
  expect(isNeeded({ when: 'outputs.pay.ok' })).toBe(true);
  expect(isNeeded({ needs: ['pay'] }, { ...step, id: 'pay-1', itemOf: 'pay' })).toBe(true);
});

test('the plan cannot resume after a compensation was attempted', () => {
  const failed = (attempts: number): ExecutionRecord => ({
    ...record,
    status: 'failed',
    mayRetry: true,
    failure: { code: 'STEP_FAILED' },
    unfinishedCompensations: ['refund'],
    steps: [{ ...step, id: 'refund', undoes: 'pay', attempts }],
  });
  expect(retryResumesPlan(failed(0))).toBe(true);
  expect(retryResumesPlan(failed(1))).toBe(false);
});

test('a budget event names the budget and its change', () => {
  const data = {
    name: 'payouts',
    window: '2026-12-26',
    change: { released: { stepId: 'pay' } },
    reserved: { count: 2 },
  };
  expect(budgetName(data)).toBe('payouts (2026-12-26)');
  expect(budgetChange(data)).toBe('Budget reservation released for step pay; 2 steps reserved in total');
});

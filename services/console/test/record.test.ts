import { expect, test } from 'vitest';
import type { ExecutionRecord, StepSummary } from '../src/api/types';
import { budgetChange, budgetName } from '../src/model/budget';
import { stateOfRecord } from '../src/model/history';
import { resolutionChoices, retryResumesPlan, withRecord } from '../src/model/record';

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

test('a rollback accepts only done and not_done', () => {
  expect(Object.keys(resolutionChoices({ status: 'stopping' }, step))).toEqual(['done', 'not_done']);
  expect(Object.keys(resolutionChoices({ status: 'failed' }, step))).toEqual(['done', 'not_done', 'retry']);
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

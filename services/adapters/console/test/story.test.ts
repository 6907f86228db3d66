import { expect, test } from 'vitest';
import type { Activity } from '../src/api/activity';
import type { CallSummary } from '../src/api/types';
import { dayName, PERIODS } from '../src/model/period';
import { daysOf, entriesOf, itemizedEntriesOf, largestPayments, runsOf, totalsOf } from '../src/model/story';

const eur = (minor: number) => ({ minor, currency: 'EUR' });

function call(text: string, more: Partial<CallSummary> = {}): CallSummary {
  return { title: { text, parts: [] }, outcome: 'done', outcomeText: 'Done', at: '', ...more };
}

const paid = (minor: number, more: Partial<CallSummary> = {}) =>
  call(`pay ${minor}`, { effect: 'money', amount: eur(minor), moved: [eur(minor)], ...more });

function execution(summary: CallSummary, more: Partial<Activity> = {}): Activity {
  return { executionId: summary.title.text, status: 'completed', updatedAt: '2027-01-01', summary, ...more };
}

test('totals count only money that moved, and report the payments that they omit', () => {
  const summaries = [
    paid(100, { otherCalls: 2 }),
    paid(200, { outcome: 'rejected', moved: undefined }),
    paid(400, { outcome: 'unknown', moved: undefined }),
    call('unpriced', { effect: 'money' }),
  ];
  expect(totalsOf(summaries.map((one) => execution(one)))).toEqual({
    calls: 6,
    moved: [{ minor: 100n, currency: 'EUR' }],
    stopped: 1,
    attention: 1,
    hasUnknownPayments: true,
    hasUnpricedPayments: true,
  });
});

test('the largest payments are single calls that were made, ranked within their currency', () => {
  const yen = { minor: 90_000, currency: 'JPY' };
  const executions = [
    execution(paid(900, { otherCalls: 1 }), { calls: [paid(400), paid(500)] }),
    execution(paid(9000, { outcome: 'denied', moved: undefined })),
    execution(call('yen', { moved: [yen] })),
    execution(paid(600)),
  ];
  expect(largestPayments(executions, 2).map(({ paid }) => paid)).toEqual([eur(600), eur(500), yen]);
});

test('an export lists the items of a batch only if it has them all, so that each payment counts once', () => {
  const items = [
    paid(100, { itemOf: 'pay' }),
    paid(200, { itemOf: 'pay', outcome: 'unknown', moved: undefined }),
  ];
  const titles = (count: number) => {
    const batch = call('batch', { stepId: 'pay', items: count });
    return itemizedEntriesOf(execution(batch, { calls: [batch, ...items] })).map(
      ({ call }) => call.title.text,
    );
  };
  expect(titles(2)).toEqual(['pay 100', 'pay 200']);
  expect(titles(500)).toEqual(['batch', 'pay 200']);
});

test('a story is grouped by day and task, oldest first', () => {
  const at = (name: string, day: number, hour: number, taskId: string) =>
    execution(call(name), { createdAt: new Date(2027, 0, day, hour).toISOString(), taskId });
  const newestFirst = [
    at('e', 2, 0, 'A'),
    at('d', 1, 23, 'implicit'),
    at('c', 1, 3, 'A'),
    at('b', 1, 2, 'B'),
    at('a', 1, 1, 'A'),
  ];
  const names = daysOf(newestFirst, new Set(['A', 'B'])).map(({ chapters }) =>
    chapters.map(({ executions }) => executions.map(({ executionId }) => executionId).join('')),
  );
  expect(names).toEqual([['ac', 'b', 'd'], ['e']]);
});

test('only routine reads are collapsed', () => {
  const read = (more = {}) => call('read', { effect: 'read', ...more });
  const calls = [read(), read(), read({ outcome: 'denied' }), read({ approvedBy: ['ann'] }), read(), paid(1)];
  const runs = runsOf(calls.flatMap((one) => entriesOf(execution(one))));
  expect(runs.map(({ length }) => length)).toEqual([2, 1, 1, 1, 1]);
});

test('yesterday is the whole previous day in local time', () => {
  const now = new Date(2027, 0, 1, 0, 30);
  expect(PERIODS.get('yesterday')?.range(now)).toEqual({
    createdFrom: new Date(2026, 11, 31).toISOString(),
    createdTo: new Date(2027, 0, 1).toISOString(),
  });
  expect(dayName(new Date(2026, 11, 31, 23), now)).toBe('Yesterday, Thursday 31 December 2026');
});

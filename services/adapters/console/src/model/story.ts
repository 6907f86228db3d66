/** Arranges what an agent did into totals and a story that reads from top to bottom. */
import type { Activity } from '../api/activity';
import type { CallSummary } from '../api/types';
import { isStopped, summaryOf } from './call';
import { type MoneyValue, minorOf, sumMoney } from './money';

/** A call, and the execution that it belongs to. */
export interface Entry {
  call: CallSummary;
  execution: Activity;
}

export const createdAt = (execution: Activity) => new Date(execution.createdAt ?? execution.updatedAt);

/** Returns an execution's calls. A batch stands for its items, except for those that need attention. */
export function entriesOf(execution: Activity): Entry[] {
  const calls =
    execution.calls?.filter((call) => !call.itemOf || (needsAttention(call) && !call.moved)) ?? [];
  return (calls.length > 0 ? calls : [summaryOf(execution)]).map((call) => ({ call, execution }));
}

/** Like `entriesOf`, but replaces a batch with its items. The server lists all of them only for a small batch. */
export function itemizedEntriesOf(execution: Activity): Entry[] {
  const itemsOf = (batch: CallSummary) =>
    (execution.calls ?? []).filter(({ itemOf }) => itemOf === batch.stepId);
  const itemized = (execution.calls ?? []).filter(
    (call) => call.items && itemsOf(call).length === call.items,
  );
  return entriesOf(execution).flatMap((entry) => {
    if (itemized.includes(entry.call)) return itemsOf(entry.call).map((call) => ({ call, execution }));
    return itemized.some(({ stepId }) => stepId === entry.call.itemOf) ? [] : [entry];
  });
}

/** Whether a person must decide or repair something. A failure that someone has resolved needs neither. */
export const needsAttention = ({ outcome, decidedBy }: CallSummary) =>
  outcome === 'unknown' || outcome === 'waiting' || (outcome === 'failed' && !decidedBy);

export interface Totals {
  calls: number;
  moved: MoneyValue[];
  stopped: number;
  attention: number;
  /** Whether `moved` omits payments whose outcome is unknown. */
  hasUnknownPayments: boolean;
  /** Whether `moved` omits payments whose tool declares no amount. */
  hasUnpricedPayments: boolean;
}

/** Uses only each execution's summary, so that a list and a page of details agree. */
export function totalsOf(executions: Activity[]): Totals {
  const summaries = executions.map(summaryOf);
  const payments = summaries.filter(({ effect }) => effect === 'money');
  return {
    calls: summaries.reduce((sum, { otherCalls = 0 }) => sum + 1 + otherCalls, 0),
    moved: sumMoney(summaries.flatMap(({ moved = [] }) => moved)),
    stopped: summaries.filter(isStopped).length,
    attention: summaries.filter(needsAttention).length,
    hasUnknownPayments: payments.some(({ outcome }) => outcome === 'unknown'),
    hasUnpricedPayments: payments.some(
      ({ outcome, amount, moved }) => outcome === 'done' && !amount && !moved,
    ),
  };
}

export interface Payment extends Entry {
  paid: MoneyValue;
}

/** Returns the largest payments that were made, for each currency. Amounts in different currencies do not compare. */
export function largestPayments(executions: Activity[], perCurrency: number): Payment[] {
  const payments = executions
    .flatMap(entriesOf)
    .flatMap((entry) => (entry.call.moved ?? []).map((paid) => ({ ...entry, paid })))
    .filter(({ paid }) => minorOf(paid) > 0n)
    .sort((a, b) => Number(minorOf(b.paid) - minorOf(a.paid)));
  const currencies = [...new Set(payments.map(({ paid }) => paid.currency))].sort();
  return currencies.flatMap((currency) =>
    payments.filter(({ paid }) => paid.currency === currency).slice(0, perCurrency),
  );
}

export interface Day {
  date: Date;
  chapters: Chapter[];
}

/** One day's calls of one task, or consecutive calls that belong to no known task. */
export interface Chapter {
  taskId: string | undefined;
  executions: Activity[];
}

/** Groups executions by day and by task, oldest first. Only the tasks in `taskIds` form a group. */
export function daysOf(executions: Activity[], taskIds: { has: (id: string) => boolean }): Day[] {
  const days: Day[] = [];
  for (const execution of executions.toReversed().sort((a, b) => +createdAt(a) - +createdAt(b))) {
    const date = createdAt(execution);
    let day = days.at(-1);
    if (day?.date.toDateString() !== date.toDateString()) {
      day = { date, chapters: [] };
      days.push(day);
    }
    const taskId = execution.taskId && taskIds.has(execution.taskId) ? execution.taskId : undefined;
    const chapter = taskId ? day.chapters.find((one) => one.taskId === taskId) : day.chapters.at(-1);
    if (chapter && chapter.taskId === taskId) chapter.executions.push(execution);
    else day.chapters.push({ taskId, executions: [execution] });
  }
  return days;
}

/** Joins consecutive reads into runs. A read that was stopped or needed a person stays on its own. */
export function runsOf(entries: Entry[]): Entry[][] {
  const isRoutine = ({ call }: Entry) =>
    call.effect === 'read' &&
    call.outcome === 'done' &&
    !call.approvedBy?.length &&
    !call.trial &&
    !call.confirmation;
  const runs: Entry[][] = [];
  for (const entry of entries) {
    const run = runs.at(-1);
    if (run?.[0] && isRoutine(run[0]) && isRoutine(entry)) run.push(entry);
    else runs.push([entry]);
  }
  return runs;
}

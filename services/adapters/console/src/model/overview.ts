/** Turns the response of `overview.get` into chart data, with a link to the executions behind each number. */

import { address } from '../api/client';
import type { Output, Verdict } from '../api/types';
import { groupBy } from './item-rows';
import { currencyCode, formatMoney } from './money';
import { duration } from './time';

export type Overview = Output<'overview.get'>;
export type Period = Overview['total'];

export const VERDICTS: Verdict[] = ['autonomous', 'assist', 'blocked'];

export interface Datum {
  verdict: Verdict;
  size: number;
  text: string;
  href: string;
}

export interface Column {
  label: string;
  data: Datum[];
}

export const listLink = (segment: string, from: string, to?: string, by?: string) =>
  address('/executions', { segment, from, to, by });

/** Returns a period's amounts in `currency`, or its numbers of executions if there is none. */
export function dataOf(period: Period, currency?: string, to?: string): Datum[] {
  const data = currency
    ? period.money
        .filter(({ amount }) => amount.currency === currency)
        .map((one) => ({ ...one, size: Number(one.amount.minor), text: formatMoney(one.amount) }))
    : period.executions.map((one) => ({ ...one, size: one.count, text: one.count.toLocaleString('en') }));
  return data.map(({ verdict, size, text, segment }) => ({
    verdict,
    size,
    text,
    href: listLink(segment, period.from, to),
  }));
}

export function columnsOf(periods: Period[], isHourly: boolean, currency?: string): Column[] {
  const format = new Intl.DateTimeFormat(
    'en-GB',
    isHourly ? { timeStyle: 'short' } : { day: 'numeric', month: 'short' },
  );
  return periods.map((period, index) => ({
    label: format.format(new Date(period.from)),
    data: dataOf(period, currency, periods[index + 1]?.from),
  }));
}

export const sizeOf = (data: Datum[]) => data.reduce((sum, { size }) => sum + size, 0);

/** Returns the share of executions that policy allowed or denied. It is 100% only if none needed approval. */
export function automaticShare(total: Datum[]): string {
  const automatic = sizeOf(total.filter(({ verdict }) => verdict !== 'assist'));
  return total.length === 0 ? '–' : `${Math.floor((100 * automatic) / sizeOf(total))}%`;
}

export function rangeLabel(fromMs: number | undefined, underMs: number | undefined): string {
  if (underMs === undefined) return `${duration(fromMs ?? 0)} or more`;
  return fromMs === undefined ? `Under ${duration(underMs)}` : `${duration(fromMs)} to ${duration(underMs)}`;
}

/** Names a policy as its author knows it. One rule compiles to several, such as `rule-2` and `rule-2.approval`. */
export function ruleName(policyId: string): string {
  const number = /^rule-(\d+)(?:\.|$)/.exec(policyId)?.[1];
  return number ? `Rule ${number}` : policyId;
}

/** Returns one row for each rule, largest first. It has no segment if no single filter lists all of its calls. */
export function ruleCounts(policies: Overview['rules']) {
  const ids = new Set(policies.map(({ policyId }) => policyId));
  // The policy that permits a call with approval matches the same calls as the one that requires it.
  const distinct = policies.filter(
    ({ policyId }) => !ids.has(/^(rule-.+)\.approval$/.exec(policyId)?.[1] ?? ''),
  );
  return groupBy(distinct, ({ policyId }) => ruleName(policyId))
    .map((group) => ({
      label: ruleName(group[0].policyId),
      count: group.reduce((sum, { count }) => sum + count, 0),
      segment: group.length === 1 ? group[0].segment : undefined,
    }))
    .sort((a, b) => b.count - a.count);
}

export const EXECUTION_NAMES: Record<Verdict, string> = {
  autonomous: 'Allowed without approval',
  assist: 'Needed approval',
  blocked: 'Denied by a rule',
};
export const MONEY_NAMES: Record<Verdict, string> = {
  autonomous: 'Moved automatically',
  assist: 'Moved after approval',
  blocked: 'Denied by a rule',
};

/** Describes the `segment` filter of the executions list. */
export function segmentLabel(segment: string): string {
  const [kind = '', ...rest] = segment.split(':');
  const verdict = rest.at(-1) as Verdict;
  const labels = new Map([
    ['verdict', EXECUTION_NAMES[verdict]],
    ['money', [currencyCode(rest[0]), MONEY_NAMES[verdict]].filter(Boolean).join(': ')],
    ['decision', 'Selected time to decision'],
    ['rule', `Approval required by ${ruleName(rest.join(':'))}`],
    ['budget', `Budget ${rest.join(':')}`],
  ]);
  return labels.get(kind) ?? segment;
}

import type { ComponentChildren } from 'preact';
import { address, get } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import { countOf } from '../model/count';
import { currencyCode, localizeMoney } from '../model/money';
import {
  automaticShare,
  columnsOf,
  dataOf,
  EXECUTION_NAMES,
  listLink,
  MONEY_NAMES,
  rangeLabel,
  ruleCounts,
  ruleName,
  type Overview as Statistics,
  sizeOf,
} from '../model/overview';
import { duration } from '../model/time';
import { Bar, ColumnChart } from '../parts/charts';
import { ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { Line } from '../parts/untrusted-text';
import { setQuery, useLocation, withQuery } from '../router';
import '../styles/overview.css';

const WEEK = { key: '7d', name: '7 days', per: 'day', periods: 7 };
const RANGES = [
  { key: '24h', name: '24 hours', per: 'hour', periods: 24 },
  WEEK,
  { key: '30d', name: '30 days', per: 'day', periods: 30 },
  { key: '90d', name: '90 days', per: 'day', periods: 90 },
];
const REFRESH_MS = 5000;
const ALARMING_PERCENT = 90;

export function Overview() {
  const url = useLocation();
  const { key, per, periods } = RANGES.find((one) => one.key === url.searchParams.get('range')) ?? WEEK;
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  const { value, error, isLoading, reload } = useLoad(key, async (signal) => ({
    ...(await get<'overview.get'>(
      '/v1/overview.get',
      { per, periods, timeZone, atLeast: feedPosition() },
      signal,
    )),
    isHourly: per === 'hour',
  }));
  const refresh = useThrottled(reload, REFRESH_MS);
  useFeed({ onEvents: refresh, restart: refresh });
  return (
    <>
      <PageHeader
        title="Overview"
        actions={
          <nav class="choice" aria-label="Time range">
            {RANGES.map((one) => (
              <a
                key={one.key}
                href={withQuery(url, { range: one.key })}
                aria-current={one.key === key ? 'true' : undefined}
              >
                {one.name}
              </a>
            ))}
          </nav>
        }
      />
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton />}
      {value && (
        <div class="overview">
          <Headlines {...value} />
          <Trends {...value} chosen={url.searchParams.get('currency')} />
          <div class="charts">
            <Approvals {...value} />
            {value.budgets && <Budgets totals={value.budgets} />}
          </div>
          <p class="quiet">
            Each request counts in the period in which it was made, in the time zone {timeZone}. Previews and
            erased requests are not counted.
          </p>
        </div>
      )}
    </>
  );
}

function Headlines({ total, meanDecisionMs, unknownOutcomes }: Statistics) {
  const executions = dataOf(total);
  return (
    <ul class="headlines">
      <li>
        <a href={address('/executions', { from: total.from })}>
          Requests <b>{sizeOf(executions).toLocaleString('en')}</b>
        </a>
      </li>
      <li>
        <p>
          Decided automatically <b>{automaticShare(executions)}</b>
        </p>
      </li>
      <li>
        <p>
          Average time to decision <b>{meanDecisionMs === undefined ? '–' : duration(meanDecisionMs)}</b>
        </p>
      </li>
      <li class={unknownOutcomes > 0 ? 'alarming' : undefined}>
        <a href="/executions?state=unknown">
          Unknown outcomes to resolve <b>{unknownOutcomes.toLocaleString('en')}</b>
        </a>
      </li>
    </ul>
  );
}

function Trends({
  total,
  periods,
  isHourly,
  chosen,
}: Statistics & { isHourly: boolean; chosen: string | null }) {
  const currencies = [...new Set(total.money.map(({ amount }) => amount.currency))];
  const currency = currencies.find((one) => one === chosen) ?? currencies[0];
  return (
    <div class="charts">
      <Chart title="Requests" empty={total.executions.length === 0 && 'No requests in this period.'}>
        <ColumnChart columns={columnsOf(periods, isHourly)} total={dataOf(total)} names={EXECUTION_NAMES} />
      </Chart>
      <Chart
        title="Money"
        empty={!currency && 'No payment with a declared amount was completed or denied in this period.'}
      >
        {currencies.length > 1 && (
          <select
            aria-label="Currency"
            value={currency}
            onChange={(event) => setQuery({ currency: event.currentTarget.value })}
          >
            {currencies.map((one) => (
              <option key={one} value={one}>
                {currencyCode(one) ?? 'No currency'}
              </option>
            ))}
          </select>
        )}
        <ColumnChart
          columns={columnsOf(periods, isHourly, currency)}
          currency={currency}
          total={dataOf(total, currency)}
          names={MONEY_NAMES}
        />
        <p class="quiet">Counts only tools that declare an amount.</p>
      </Chart>
    </div>
  );
}

function Approvals({ total, decisionTimes, rules }: Statistics) {
  const bars = (rows: { label: string; count: number; segment: string | undefined }[]) => (
    <ul>
      {rows.map(({ label, count, segment }) => (
        <Bar
          key={label}
          label={<Line text={label} />}
          value={count.toLocaleString('en')}
          href={segment && listLink(segment, total.from)}
          share={count / Math.max(...rows.map((one) => one.count))}
        />
      ))}
    </ul>
  );
  return (
    <>
      <Chart
        title="Time to approval or rejection"
        empty={decisionTimes.every(({ count }) => count === 0) && 'No request was decided in this period.'}
      >
        {bars(
          decisionTimes.map((one, index) => ({
            ...one,
            label: rangeLabel(decisionTimes[index - 1]?.underMs, one.underMs),
          })),
        )}
      </Chart>
      <Chart
        title="Rules that require the most approvals"
        empty={rules.length === 0 && 'No rule required approval in this period.'}
      >
        {bars(ruleCounts(rules))}
      </Chart>
    </>
  );
}

function Budgets({ totals }: { totals: NonNullable<Statistics['budgets']> }) {
  return (
    <Chart title="Current budgets" empty={totals.length === 0 && 'The active policy has no budgets.'}>
      <ul>
        {totals.map(
          (
            {
              usage: { name, window, count, amountText, threshold },
              by,
              from,
              segment,
              actorId,
              executionId,
            },
            index,
          ) => {
            const calls = countOf(count, 'call');
            const keys = by.filter((key) => key !== 'actor' && key !== 'currency');
            return (
              <Bar
                key={index}
                label={<Line text={actorId ? `${name}: ${actorId}` : name} />}
                value={amountText ? localizeMoney(amountText) : calls}
                href={listLink(segment, from, undefined, actorId)}
                share={threshold && threshold.usedPercent / 100}
                isAlarming={threshold && threshold.usedPercent >= ALARMING_PERCENT}
              >
                {threshold && (
                  <>
                    {threshold.usedPercent}% of {localizeMoney(threshold.label)} in{' '}
                    <Line text={ruleName(threshold.policyId)} /> ·{' '}
                  </>
                )}
                {amountText && `${calls} · `}
                {window}
                {keys.length > 0 && executionId && (
                  <>
                    {' '}
                    · <a href={`/executions/${executionId}`}>Latest use for this {keys.join(' and ')}</a>
                  </>
                )}
              </Bar>
            );
          },
        )}
      </ul>
    </Chart>
  );
}

/** `empty` is the message that replaces a chart without data. */
function Chart({
  title,
  empty,
  children,
}: {
  title: string;
  empty: string | false;
  children: ComponentChildren;
}) {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      {empty ? <p class="quiet">{empty}</p> : children}
    </section>
  );
}

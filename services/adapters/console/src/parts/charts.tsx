import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Verdict } from '../api/types';
import { formatMoney } from '../model/money';
import { type Column, type Datum, sizeOf, VERDICTS } from '../model/overview';

interface Props {
  columns: Column[];
  total: Datum[];
  names: Record<Verdict, string>;
  /** Present if the sizes are minor units of money. */
  currency?: string;
}

const AXIS_LABELS_MAX = 7;

/** Stacked columns. The table has the same numbers and links, for keyboards, screen readers and fingers. */
export function ColumnChart({ columns, total, names, currency }: Props) {
  // One denied request can be far larger than all payments.
  const [hidden, setHidden] = useState<Verdict[]>([]);
  const visible = (data: Datum[]) => data.filter(({ verdict }) => !hidden.includes(verdict));
  const largest = Math.max(...columns.map(({ data }) => sizeOf(visible(data))));
  const scale = currency ? formatMoney({ minor: BigInt(largest), currency }) : largest.toLocaleString('en');
  const labelEvery = Math.ceil(columns.length / AXIS_LABELS_MAX);
  return (
    <>
      <ul class="legend">
        {VERDICTS.map((verdict) => (
          <li key={verdict} class={`series-${verdict}`}>
            <label>
              <input
                type="checkbox"
                checked={!hidden.includes(verdict)}
                onChange={(event) =>
                  setHidden(
                    event.currentTarget.checked
                      ? hidden.filter((one) => one !== verdict)
                      : [...hidden, verdict],
                  )
                }
              />
              {names[verdict]}
            </label>
            <b>
              <Figure data={total} verdict={verdict} />
            </b>
          </li>
        ))}
      </ul>
      <small class="chart-scale" aria-hidden="true">
        {scale}
      </small>
      <div class="columns" aria-hidden="true">
        {columns.map(({ label, data }, index) => (
          <div key={index}>
            {visible(data).map(({ verdict, size, text, href }) => (
              <a
                key={verdict}
                class={`series-${verdict}`}
                href={href}
                tabIndex={-1}
                title={`${label}\n${names[verdict]}: ${text}`}
                style={{ height: `${(100 * size) / largest}%` }}
              >
                <span class="visually-hidden">{text}</span>
              </a>
            ))}
            {(columns.length - 1 - index) % labelEvery === 0 && <small>{label}</small>}
          </div>
        ))}
      </div>
      <details class="chart-table">
        <summary>Show as a table</summary>
        <table>
          <thead>
            <tr>
              <th scope="col">Period</th>
              {VERDICTS.map((verdict) => (
                <th key={verdict} scope="col">
                  {names[verdict]}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {columns.map(
              ({ label, data }, index) =>
                data.length > 0 && (
                  <tr key={index}>
                    <th scope="row">{label}</th>
                    {VERDICTS.map((verdict) => (
                      <td key={verdict}>
                        <Figure data={data} verdict={verdict} />
                      </td>
                    ))}
                  </tr>
                ),
            )}
          </tbody>
        </table>
      </details>
    </>
  );
}

function Figure({ data, verdict }: { data: Datum[]; verdict: Verdict }) {
  const datum = data.find((one) => one.verdict === verdict);
  return datum ? <a href={datum.href}>{datum.text}</a> : '0';
}

interface BarProps {
  label: ComponentChildren;
  value: string;
  href: string | undefined;
  /** The filled part, from 0 to 1. Without it, there is no bar. */
  share: number | undefined;
  isAlarming?: boolean;
  children?: ComponentChildren;
}

/** One row of a horizontal bar chart. */
export function Bar({ label, value, href, share, isAlarming, children }: BarProps) {
  return (
    <li class={isAlarming ? 'gauge alarming' : 'gauge'}>
      <a href={href}>
        <span>{label}</span>
        <b>{value}</b>
        {share !== undefined && <i style={{ backgroundSize: `${Math.min(100, 100 * share)}%` }} />}
      </a>
      {children && <small>{children}</small>}
    </li>
  );
}

import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { itemCount, rowName } from '../model/batch';
import { type Definition, rowFields, textOf } from '../model/input-fields';
import { groupBy, payeeOf, type Row } from '../model/item-rows';
import { amountOf, unitAt } from '../model/money-inputs';
import { isObject, Schema } from '../model/schema';
import { localAmount, totals } from '../model/totals';
import { Warnings } from './approval-summary';
import { Money } from './call';
import { FieldLabel } from './input-view';
import { UntrustedText } from './untrusted-text';
import '../styles/item-table.css';

const FIRST_ROWS = 10;
const MORE_ROWS = 100;
const CELL_LENGTH = 100;

interface Props {
  rows: Row[];
  definition: Definition;
  open: (row: Row) => void;
  /** Renders the controls of a pending row. */
  controls: (row: Row) => ComponentChildren;
}

/** The items of a batch or list. Rows keep the position in which they first appeared. */
export function ItemTable({ rows, definition, open, controls }: Props) {
  const [count, setCount] = useState(FIRST_ROWS);
  const [search, setSearch] = useState('');
  const order = useMemo(() => new Map(rows.map(({ key }, index) => [key, index])), [rows.length]);
  const term = search.trim().toLowerCase();
  const matches = rows
    .filter(
      (row) =>
        !term ||
        `${rowName(row.stepId)} ${row.stepId} ${row.amountText ?? ''} ${localAmount(row.amountText)} ${textOf(row.inputs ?? '')}`
          .toLowerCase()
          .includes(term),
    )
    .sort((a, b) => (order.get(a.key) ?? 0) - (order.get(b.key) ?? 0));
  const pending = rows.filter(({ status }) => !status);
  const counted = pending.length > 0 ? pending : rows;
  const hasAmounts = rows.some(({ amountText }) => amountText);
  const labels = new Set(rows.flatMap(({ targets }) => targets.map(({ label }) => label)));
  const [targetLabel] = labels.size === 1 ? labels : [];
  return (
    <div class="item-table">
      <div class="item-tools">
        <p>
          <b>{itemCount(counted.length)}</b>, {counted.filter(({ warnings }) => warnings.length > 0).length}{' '}
          with warnings
        </p>
        {rows.some(payeeOf) && <Payees rows={counted} noun={hasAmounts ? 'payee' : 'recipient'} />}
        {rows.length > FIRST_ROWS && (
          <input
            type="search"
            aria-label="Find an item"
            placeholder="Find an item"
            value={search}
            onInput={(event) => setSearch(event.currentTarget.value)}
          />
        )}
      </div>
      <table aria-label="Items">
        <thead>
          <tr>
            <th scope="col" class="item-name">
              Item
            </th>
            <th scope="col">{targetLabel ?? 'Inputs'}</th>
            {hasAmounts && (
              <th scope="col" class="item-amount">
                Amount
              </th>
            )}
            <th scope="col" class="item-controls">
              <span class="visually-hidden">Decision</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {matches.slice(0, count).map((row) => (
            <tr
              key={row.key}
              class={row.status ? 'item-decided' : row.warnings.length > 0 ? 'item-flagged' : undefined}
            >
              <th scope="row" class="item-name">
                <button
                  type="button"
                  class="plain"
                  aria-label={`Details of ${rowName(row.stepId)}`}
                  onClick={() => open(row)}
                >
                  {rowName(row.stepId)}
                </button>
              </th>
              <td class="item-inputs">
                <RowInputs row={row} definition={definition} hasTargetColumn={targetLabel !== undefined} />
                <Warnings labels={row.warnings} />
              </td>
              {hasAmounts && <td class="item-amount">{localAmount(row.amountText)}</td>}
              <td class="item-controls">
                <div>{row.status ?? controls(row)}</div>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {(term || matches.length > count) && (
        <p class="batch-pages">
          {matches.length > count && (
            <button type="button" onClick={() => setCount(count + MORE_ROWS)}>
              Show {Math.min(MORE_ROWS, matches.length - count)} more
            </button>
          )}
          <span class="quiet" role="status">
            Showing {Math.min(count, matches.length)} of {itemCount(rows.length)}. The total includes hidden
            rows.
          </span>
        </p>
      )}
    </div>
  );
}

function RowInputs({
  row,
  definition,
  hasTargetColumn,
}: {
  row: Row;
  definition: Definition;
  hasTargetColumn: boolean;
}) {
  if (row.inputs === undefined) return null;
  if (!isObject(row.inputs)) return <UntrustedText text={textOf(row.inputs)} length={CELL_LENGTH} />;
  const target = hasTargetColumn ? row.targets[0] : undefined;
  const displayed = [target?.pointer, ...(row.amountText ? (definition?.amountInputs ?? []) : [])];
  const fields = rowFields(row.inputs, new Schema(definition?.inputSchema)).filter(
    ({ pointer }) => !displayed.includes(pointer),
  );
  return (
    <p>
      {target && (
        <b>
          <UntrustedText text={target.text} length={CELL_LENGTH} />
        </b>
      )}
      {fields.map((field) => {
        const amount = amountOf(field.value, unitAt(definition?.moneyInputs, row.inputs, field.pointer));
        return (
          <span key={field.pointer}>
            <small>
              <FieldLabel field={field} isMoney={!!amount} />
            </small>{' '}
            {amount ? (
              <Money amount={amount} />
            ) : (
              <UntrustedText text={textOf(field.value)} length={CELL_LENGTH} />
            )}
          </span>
        );
      })}
    </p>
  );
}

/** The number of payees, which expands to the total of each. Those with the most items are first. */
function Payees({ rows, noun }: { rows: Row[]; noun: string }) {
  const [isOpen, setOpen] = useState(false);
  const printed = (row: Row) => payeeOf(row)?.replace(/\s/g, '').toUpperCase();
  const payees = groupBy(rows, printed).sort((a, b) => b.length - a.length);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {payees.length.toLocaleString('en')} {noun}
        {payees.length !== 1 && 's'}
      </summary>
      {isOpen && (
        <ul tabIndex={0} aria-label={`Totals by ${noun}`}>
          {payees.map((group) => (
            <li key={group[0].key}>
              <UntrustedText text={payeeOf(group[0]) ?? ''} length={CELL_LENGTH} />
              <small>{itemCount(group.length)}</small>
              <b>{totals(group.map(({ amountText }) => amountText ?? '')).join(' + ')}</b>
            </li>
          ))}
        </ul>
      )}
    </details>
  );
}

import { createContext } from 'preact';
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { currencyCode, decimalText, formatMoney } from '../../model/money';
import { amountOf, type MoneyUnit, readMoney } from '../../model/money-inputs';
import { type FormValue, Unparsed } from '../../model/schema';
import type { ControlProps } from './controls';

interface MoneyFields {
  unitAt: (path: string) => MoneyUnit | undefined;
  /** Unlike a field's `change`, this keeps what other fields change in the same render. */
  setAt: (path: string, value: FormValue) => void;
}

export const MoneyContext = createContext<MoneyFields>({ unitAt: () => undefined, setAt: () => undefined });

/** Whether a money field can display a value without changing its meaning. */
export const canEditAsMoney = (value: FormValue, unit: MoneyUnit) =>
  value === undefined || value === null || value instanceof Unparsed || amountOf(value, unit) !== undefined;

type Props = ControlProps & { attributes: object; unit: MoneyUnit; path: string };

/** Edits an amount in major units and in the reader's locale. The displayed number survives a change of currency. */
export function MoneyControl({ schema, value, change, attributes, unit, path }: Props) {
  const { setAt } = useContext(MoneyContext);
  const [isString] = useState(typeof value === 'string' || schema.control === 'string');
  const entry = useRef({ text: textOf(value, unit), value, currency: unit.currency });
  // Another control, such as "Set to null", has changed the value.
  if (entry.current.value !== value) entry.current = { ...entry.current, text: textOf(value, unit), value };
  const read = (text: string) => {
    entry.current = { text, value: readMoney(text, unit, schema, isString), currency: unit.currency };
    return entry.current.value;
  };
  useLayoutEffect(() => {
    const { text, currency } = entry.current;
    if (text && currency !== unit.currency) setAt(path, read(text));
  }, [unit.currency]);
  const preset = amountOf(schema.keywords.default, unit);
  return (
    <div class="money-field">
      <input
        {...attributes}
        inputMode="decimal"
        autocomplete="off"
        value={entry.current.text}
        placeholder={value === null ? 'null' : preset ? `Default: ${formatMoney(preset)}` : ''}
        onInput={(event) => change(read(event.currentTarget.value))}
      />
      <span>{currencyCode(unit.currency)}</span>
    </div>
  );
}

function textOf(value: FormValue, unit: MoneyUnit): string {
  if (value instanceof Unparsed) return value.text;
  const amount = amountOf(value, unit);
  return amount ? decimalText(amount) : '';
}

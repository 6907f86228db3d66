/** Converts between an action's money inputs and the amounts that people read and type. */
import type { Json } from '../api/json';
import type { MoneyInput } from '../api/types';
import { readNumber } from './form-values';
import { labelOf, namesOf, valuesAt } from './input-fields';
import { decimalsOf, decimalText, formatMoney, type MoneyValue, parseMoney } from './money';
import { type FormValue, isNumber, type Schema, Unparsed } from './schema';

/** How one input stores money. */
export interface MoneyUnit {
  isMinor: boolean;
  /** Absent until the inputs contain a currency code. */
  currency: string | undefined;
}

/** Returns the unit of the input at `pointer`, if it contains money. */
export function unitAt(
  declared: MoneyInput[] | undefined,
  inputs: FormValue,
  pointer: string,
): MoneyUnit | undefined {
  const names = namesOf(pointer);
  const input = declared?.find((one) => {
    const pattern = namesOf(one.pointer);
    return pattern.length === names.length && pattern.every((name, at) => name === '*' || name === names[at]);
  });
  if (!input) return undefined;
  // Each `*` in the currency's pointer selects the same item as the corresponding one in the amount's pointer.
  const indexes = namesOf(input.pointer).flatMap((name, at) => (name === '*' ? (names[at] ?? []) : []));
  const path = namesOf(input.currency ?? '').map((name) => (name === '*' ? (indexes.shift() ?? '') : name));
  const [given] = input.currency ? valuesAt(inputs as Json, path) : [];
  const code = given ?? input.defaultCurrency;
  const isCode = typeof code === 'string' && /^[a-z]{3}$/i.test(code);
  return { isMinor: input.isMinor, currency: isCode ? code.toUpperCase() : undefined };
}

/** Returns the amount that an input contains, unless that would require rounding or a guess. */
export function amountOf(value: FormValue, unit: MoneyUnit | undefined): MoneyValue | undefined {
  if (!unit?.currency) return undefined;
  if (!isNumber(value) && (unit.isMinor || typeof value !== 'string')) return undefined;
  const [, whole, fraction = ''] = /^(-?\d+)(?:\.(\d+))?$/.exec(String(value)) ?? [];
  const decimals = unit.isMinor ? 0 : decimalsOf(unit.currency);
  if (!whole || /[1-9]/.test(fraction.slice(decimals))) return undefined;
  return {
    minor: BigInt(whole + fraction.slice(0, decimals).padEnd(decimals, '0')),
    currency: unit.currency,
  };
}

/** Converts a typed amount to the value of its input. `isString` selects the JSON type of a decimal. */
export function readMoney(text: string, unit: MoneyUnit, schema: Schema, isString: boolean): FormValue {
  if (!text.trim()) return undefined;
  const { currency } = unit;
  if (!currency) return new Unparsed(text, 'Specify the currency of this amount, such as EUR.');
  const parsed = parseMoney(text, currency);
  if (parsed.error !== undefined) return new Unparsed(text, `${parsed.error}.`);
  const { minor } = parsed;
  const minimum = amountOf(schema.keywords.minimum, unit);
  const maximum = amountOf(schema.keywords.maximum, unit);
  if (minimum && minor < Number(minimum.minor))
    return new Unparsed(text, `The minimum is ${formatMoney(minimum)}.`);
  if (maximum && minor > Number(maximum.minor))
    return new Unparsed(text, `The maximum is ${formatMoney(maximum)}.`);
  if (unit.isMinor) return readNumber(String(minor));
  const decimal = decimalText({ minor, currency }, '.');
  return isString ? decimal : readNumber(decimal.replace(/\.0+$/, ''));
}

/** Removes the unit from a label such as "Amount minor" or "price_in_cents", because money is shown in major units. */
export function moneyLabel(label: string): string {
  const name = label.replace(
    /[\s_(-]*(?:(?<![a-z])in[\s_]?|In)?(?:[Mm]inor(?:[\s_]?[Uu]nits)?|[Cc]ents)\)?$/,
    '',
  );
  return name || 'Amount';
}

/** Labels an input whose schema is not available. */
export function inputLabel(name: string): string {
  const label = labelOf(name, undefined);
  return / (minor|cents)$/.test(label) ? moneyLabel(label) : label;
}

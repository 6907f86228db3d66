import type { Amount } from '../api/types';

/** An amount from the API, or a sum, whose minor units can exceed the precision of a double. */
export interface MoneyValue {
  minor: Amount['minor'] | bigint;
  currency: string;
}

/** The currencies that do not have two decimals. This must match `minor_digits` in the contracts crate. */
const CURRENCIES_BY_DECIMALS: [number, string][] = [
  [0, 'BIF CLP DJF GNF ISK JPY KMF KRW PYG RWF UGX UYI VND VUV XAF XOF XPF'],
  [3, 'BHD IQD JOD KWD LYD OMR TND'],
  [4, 'CLF UYW'],
];

/** The API stores minor units as a signed 64-bit integer. */
const MINOR_MAX = 2n ** 63n - 1n;

/** The ISO 4217 code of a tool that names no currency. It is never displayed. */
export const NO_CURRENCY = 'XXX';

/** The code to display or export next to an amount, if any. */
export const currencyCode = (currency: string | undefined) =>
  currency === NO_CURRENCY ? undefined : currency;

export function decimalsOf(currency: string): number {
  return CURRENCIES_BY_DECIMALS.find(([, codes]) => codes.split(' ').includes(currency))?.[0] ?? 2;
}

export const minorOf = (amount: MoneyValue) => BigInt(String(amount.minor));

/** Formats an amount in the reader's locale, such as "1,950.00 EUR" or "1.950,00 EUR". */
export function formatMoney(amount: MoneyValue, locale?: string): string {
  const number = decimalText(amount, '.') as Intl.StringNumericLiteral;
  const text = numberFormat(decimalsOf(amount.currency), locale).format(number);
  return amount.currency === NO_CURRENCY ? text : `${text} ${amount.currency}`;
}

/** Reads an amount that the API returns only as text, such as "1950.00 EUR", or "1950.00" without a currency. */
export function parseAmount(text: string): { minor: bigint; currency: string } | undefined {
  const [, whole, fraction = '', currency = NO_CURRENCY] =
    /^(-?\d+)(?:\.(\d+))?(?: (\S+))?$/.exec(text) ?? [];
  if (!whole || fraction.length !== decimalsOf(currency)) return undefined;
  return { minor: BigInt(whole + fraction), currency };
}

/** Reformats such an amount in the reader's locale. Other text is unchanged. */
export function localizeMoney(text: string, locale?: string): string {
  const amount = parseAmount(text);
  return amount ? formatMoney(amount, locale) : text;
}

/** Formats an amount for an input field or a spreadsheet, without grouping or currency, such as "1950,00". */
export function decimalText(amount: MoneyValue, mark = decimalMark()): string {
  const minor = minorOf(amount);
  const decimals = decimalsOf(amount.currency);
  const digits = String(minor < 0n ? -minor : minor).padStart(decimals + 1, '0');
  const number = decimals === 0 ? digits : `${digits.slice(0, -decimals)}${mark}${digits.slice(-decimals)}`;
  return minor < 0n ? `-${number}` : number;
}

export function decimalMark(locale?: string): string {
  return numberFormat(1, locale).format(0).includes(',') ? ',' : '.';
}

/** Returns one total for each currency, in order of first appearance. */
export function sumMoney(amounts: MoneyValue[]): { minor: bigint; currency: string }[] {
  const sums = new Map<string, bigint>();
  for (const amount of amounts) {
    sums.set(amount.currency, (sums.get(amount.currency) ?? 0n) + minorOf(amount));
  }
  return [...sums].map(([currency, minor]) => ({ minor, currency }));
}

export type ParsedMoney = { minor: bigint; error?: undefined } | { minor?: undefined; error: string };

/**
 * Converts an amount that a person typed to minor units. Either decimal mark is accepted. Input that could
 * mean two amounts, such as "1,500", is an error.
 */
export function parseMoney(text: string, currency: string, locale?: string): ParsedMoney {
  const typed = text.trim();
  const decimals = decimalsOf(currency);
  const mark = decimalMark(locale);
  const example = decimalText({ minor: 950n * 10n ** BigInt(decimals), currency }, mark);
  if (typed === '') return { error: `Enter an amount, such as ${example}` };
  if (typed.length > 40) return { error: 'This amount is too long' };

  const invalid = { error: `Invalid amount "${typed}": enter a number, such as ${example}` };
  const [, sign, number, code] = /^([-−]?)([\d.,'’\s]*\d)\s*([a-z]{3})?$/i.exec(typed) ?? [];
  if (number === undefined) return invalid;
  if (code && code.toUpperCase() !== currency) {
    const advice = currency === NO_CURRENCY ? 'without a currency' : `in ${currency}`;
    return { error: `Invalid currency "${code}": enter the amount ${advice}` };
  }

  const [, beforeMark, lastMark, afterMark] = /^(.*)([.,])(\d+)$/.exec(number) ?? [];
  let whole = number;
  let fraction = '';
  if (beforeMark !== undefined && lastMark && afterMark && !beforeMark.includes(lastMark)) {
    const mayBeGrouping = /^[1-9]\d{0,2}$/.test(beforeMark) && afterMark.length === 3;
    const isGrouping = mayBeGrouping && decimals === 0 && lastMark !== mark;
    const isFraction = !mayBeGrouping || (decimals >= 3 && lastMark === mark);
    if (isFraction) {
      whole = beforeMark || '0';
      fraction = afterMark;
    } else if (!isGrouping) {
      return { error: `Ambiguous amount "${typed}": omit the thousands separator, as in ${example}` };
    }
  }
  if (!/^(\d+|[1-9]\d{0,2}(?=(\D))(\2\d{2,3})*\2\d{3})$/.test(whole)) return invalid;
  if (/[1-9]/.test(fraction.slice(decimals))) {
    return {
      error: `Invalid amount "${typed}": ${currencyCode(currency) ?? 'this amount'} has ${decimals || 'no'} decimal places`,
    };
  }

  const minor = BigInt(whole.replace(/\D/g, '') + fraction.slice(0, decimals).padEnd(decimals, '0'));
  if (minor > MINOR_MAX) return { error: `The amount "${typed}" is too large` };
  return { minor: sign ? -minor : minor };
}

const formats = new Map<string, Intl.NumberFormat>();

/** Creating a format is slow, and a list formats hundreds of amounts. */
function numberFormat(decimals: number, locale = globalThis.navigator?.language): Intl.NumberFormat {
  const key = `${locale} ${decimals}`;
  const format =
    formats.get(key) ??
    new Intl.NumberFormat(supportedLocale(locale), {
      minimumFractionDigits: decimals,
      maximumFractionDigits: decimals,
      numberingSystem: 'latn',
    });
  formats.set(key, format);
  return format;
}

/** Some browsers report a POSIX locale, such as `en-US@posix`, which `Intl` rejects. */
function supportedLocale(locale: string | undefined): string[] {
  try {
    return Intl.getCanonicalLocales(locale);
  } catch {
    return [];
  }
}

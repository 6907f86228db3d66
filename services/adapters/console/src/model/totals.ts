/** Displays and sums the server's `amountText` values, such as "24.50 EUR" or "5.00 EUR + 700 JPY". */
import { formatMoney, parseAmount, sumMoney } from './money';

/**
 * Returns the total of each currency in the reader's locale. Returns no totals if any value has an unexpected format,
 * because a partial sum would mislead.
 */
export function totals(amountTexts: string[]): string[] {
  const amounts = amountTexts.flatMap((text) => text.split(' + ')).map(parseAmount);
  if (!amounts.every((amount) => amount !== undefined)) return [];
  return sumMoney(amounts).map((sum) => formatMoney(sum));
}

/** Converts an `amountText` to the reader's locale. */
export const localAmount = (amountText = '') => totals([amountText]).join(' + ') || amountText;

/** The total of several requests, or an empty string if none has an amount. */
export function totalText(items: { amountText?: string }[]): string {
  const amounts = items.flatMap(({ amountText }) => amountText ?? []);
  const total = totals(amounts).join(' + ');
  const missing = items.length - amounts.length;
  return total && missing > 0 ? `${total} (incomplete: ${missing} without an amount)` : total;
}

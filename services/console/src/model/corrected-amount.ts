import type { Json } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { namesOf, textOf, valuesAt } from './input-fields';
import { formatAmount, parseAmount } from './totals';

/**
 * Formats a corrected amount that is entered in minor units, where 250 is easily mistaken for 250.00. Returns nothing
 * if the currency changes too, because only the server knows its decimals.
 */
export function correctedAmount(
  { amountText = '', definition }: ApprovalSummary,
  before: Json,
  after: Json,
): string | undefined {
  const amount = parseAmount(amountText);
  const [number, currency] = (definition?.amountInputs ?? []).map((pointer) =>
    [before, after].map((inputs) => valuesAt(inputs, namesOf(pointer)).map(textOf).join()),
  );
  const [old, typed = ''] = number ?? [];
  if (
    !amount?.minor ||
    old !== String(amount.minor) ||
    !/^\d+$/.test(typed) ||
    currency?.[0] !== currency?.[1]
  )
    return undefined;
  return formatAmount({ ...amount, minor: BigInt(typed) });
}

/**
 * Sums the server's `amountText` values, such as "24.50 EUR", per currency. The number of decimals comes from
 * the values. Returns no totals if any value has an unexpected format, because a partial sum would mislead.
 */
export function totals(amountTexts: string[]): string[] {
  const sums = new Map<string, { minor: bigint; decimals: number }>();
  for (const text of amountTexts.flatMap((one) => one.split(' + '))) {
    const amount = parseAmount(text);
    if (!amount) return [];
    const { minor, decimals, currency } = amount;
    const sum = sums.get(currency) ?? { minor: 0n, decimals };
    if (sum.decimals !== decimals) return [];
    sums.set(currency, { decimals, minor: sum.minor + minor });
  }
  return [...sums].map(([currency, sum]) => formatAmount({ ...sum, currency }));
}

export function formatAmount({
  minor,
  decimals,
  currency,
}: {
  minor: bigint;
  decimals: number;
  currency: string;
}) {
  const digits = String(minor < 0n ? -minor : minor).padStart(decimals + 1, '0');
  const number = decimals === 0 ? digits : `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}`;
  return `${minor < 0n ? '-' : ''}${number} ${currency}`;
}

export function parseAmount(text: string) {
  const [, whole, fraction = '', currency] = /^(-?\d+)(?:\.(\d+))? (\S+)$/.exec(text) ?? [];
  return whole && currency
    ? { minor: BigInt(whole + fraction), decimals: fraction.length, currency }
    : undefined;
}

/** The total of several requests, or an empty string if none has an amount. */
export function totalText(items: { amountText?: string }[]): string {
  const amounts = items.flatMap(({ amountText }) => amountText ?? []);
  const total = totals(amounts).join(' + ');
  const missing = items.length - amounts.length;
  return total && missing > 0 ? `${total} (incomplete: ${missing} without an amount)` : total;
}

/**
 * Sums the server's `amountText` values, such as "24.50 EUR", per currency. The number of decimals comes from
 * the values. Returns no totals if any value has an unexpected format, because a partial sum would mislead.
 */
export function totals(amountTexts: string[]): string[] {
  const sums = new Map<string, { minor: bigint; decimals: number }>();
  for (const text of amountTexts) {
    const [, whole, fraction = '', currency] = /^(-?\d+)(?:\.(\d+))? (\S+)$/.exec(text) ?? [];
    if (!whole || !currency) return [];
    const sum = sums.get(currency) ?? { minor: 0n, decimals: fraction.length };
    if (sum.decimals !== fraction.length) return [];
    sums.set(currency, { ...sum, minor: sum.minor + BigInt(whole + fraction) });
  }
  return [...sums].map(([currency, { minor, decimals }]) => {
    const digits = String(minor < 0n ? -minor : minor).padStart(decimals + 1, '0');
    const number = decimals === 0 ? digits : `${digits.slice(0, -decimals)}.${digits.slice(-decimals)}`;
    return `${minor < 0n ? '-' : ''}${number} ${currency}`;
  });
}

import { expect, test } from 'vitest';
import { ExactNumber } from '../src/api/json';
import { formatMoney, localizeMoney, parseMoney, sumMoney } from '../src/model/money';

test('formats money in the locale, with the decimals that the server uses', () => {
  expect(formatMoney({ minor: 195_000, currency: 'EUR' }, 'en-US')).toBe('1,950.00 EUR');
  expect(formatMoney({ minor: 195_000, currency: 'EUR' }, 'de')).toBe('1.950,00 EUR');
  expect(formatMoney({ minor: -5, currency: 'HUF' }, 'en-US')).toBe('-0.05 HUF');
  expect(formatMoney({ minor: 2450, currency: 'JPY' }, 'en-US')).toBe('2,450 JPY');
  expect(formatMoney({ minor: 2450, currency: 'IQD' }, 'en-US')).toBe('2.450 IQD');
  expect(['1950.00 EUR', '3 steps'].map((text) => localizeMoney(text, 'de'))).toEqual([
    '1.950,00 EUR',
    '3 steps',
  ]);
});

test('amounts and sums keep every digit', () => {
  const large = { minor: new ExactNumber('9007199254740993'), currency: 'EUR' };
  const sums = sumMoney([large, { minor: 7, currency: 'USD' }, { minor: 2, currency: 'EUR' }]);
  expect(sums.map((sum) => formatMoney(sum, 'en-US'))).toEqual(['90,071,992,547,409.95 EUR', '0.07 USD']);
});

test.each([
  ['950', 'EUR', 95_000n],
  ['9,5', 'EUR', 950n],
  ['.5', 'EUR', 50n],
  ['1,950.25 eur', 'EUR', 195_025n],
  ['1.950,25', 'EUR', 195_025n],
  ['1 950,25', 'EUR', 195_025n],
  ['12,34,567.00', 'INR', 123_456_700n],
  ['1,000,000', 'EUR', 100_000_000n],
  ['-3.10', 'EUR', -310n],
  ['1,500', 'JPY', 1500n],
  ['1.500', 'KWD', 1500n],
])('parses %s in %s', (text, currency, minor) => {
  expect(parseMoney(text, currency, 'en-US')).toEqual({ minor });
});

test.each([
  ['1,500', 'EUR', 'Ambiguous'],
  ['1.500', 'EUR', 'Ambiguous'],
  ['1,500', 'KWD', 'Ambiguous'],
  ['0.125', 'EUR', '2 decimal places'],
  ['1.5', 'JPY', 'no decimal places'],
  ['5 USD', 'EUR', 'in EUR'],
  ['1.2.3', 'EUR', 'Invalid amount'],
  ['9 50', 'EUR', 'Invalid amount'],
  ['1e3', 'EUR', 'Invalid amount'],
  ['9'.repeat(18), 'EUR', 'too large'],
  ['', 'EUR', 'Enter an amount'],
])('rejects %s in %s', (text, currency, message) => {
  expect(parseMoney(text, currency, 'en-US').error).toContain(message);
});

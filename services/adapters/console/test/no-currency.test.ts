import { expect, test } from 'vitest';
import { formatMoney, localizeMoney, parseMoney } from '../src/model/money';
import { lacksCurrency } from '../src/model/rule-form';

test('an amount without a currency has no code', () => {
  expect(formatMoney({ minor: 190_000, currency: 'XXX' }, 'de')).toBe('1.900,00');
  expect(localizeMoney('1900.00', 'de')).toBe('1.900,00');
  expect(localizeMoney('1900.00 XXX', 'de')).toBe('1.900,00');
  for (const typed of ['5 EUR', '5.0001'])
    expect(parseMoney(typed, 'XXX').error).toMatch(/^(?!.*XXX)Invalid/);
});

test('a count is not mistaken for an amount', () => {
  expect(localizeMoney('1900', 'de')).toBe('1900');
});

test('a rule omits the currency only if none of its tools has one', () => {
  const tool = (more: object) => ({ moneyInputs: [{ pointer: '/amount', isMinor: false, ...more }] });
  const without = tool({ defaultCurrency: 'XXX' });
  expect(lacksCurrency([without, {}])).toBe(true);
  expect(lacksCurrency([without, tool({ currency: '/currency' })])).toBe(false);
  expect(lacksCurrency([])).toBe(false);
});

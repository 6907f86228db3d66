import { expect, test } from 'vitest';
import { type Json, type JsonObject, stringifyJson } from '../src/api/json';
import type { ApprovalSummary, InputChange } from '../src/api/types';
import { changedFields } from '../src/model/input-changes';
import { formatMoney } from '../src/model/money';
import { amountOf, moneyLabel, readMoney, unitAt } from '../src/model/money-inputs';
import { Schema, Unparsed } from '../src/model/schema';

const CENTS = { isMinor: true, currency: 'EUR' };
const EUROS = { isMinor: false, currency: 'EUR' };

function typed(text: string, unit: Parameters<typeof readMoney>[1], schema: JsonObject = {}) {
  const value = readMoney(text, unit, new Schema(schema), schema.type === 'string');
  return value instanceof Unparsed ? value.problem : stringifyJson(value as Json);
}

test('a typed amount is submitted in the unit and the type of its input', () => {
  expect(typed('24,50', CENTS)).toBe('2450');
  expect(typed('2450', { ...CENTS, currency: 'JPY' })).toBe('2450');
  expect(typed('24.5', EUROS, { type: 'string' })).toBe('"24.50"');
  expect(typed('19.99', EUROS)).toBe('19.99');
  expect(typed('100', EUROS, { type: 'integer' })).toBe('100');
  expect(typed('90071992547409.93', CENTS)).toBe('9007199254740993');
});

test('an amount is never guessed, and its limits are reported as money', () => {
  expect(typed('24.50', { ...CENTS, currency: undefined })).toMatch('Specify the currency');
  expect(typed('1,500', CENTS)).toMatch('Ambiguous');
  expect(typed('0', CENTS, { minimum: 1 })).toBe('The minimum is 0.01 EUR.');
  expect(typed('500.01', CENTS, { maximum: 50_000 })).toBe('The maximum is 500.00 EUR.');
});

test('a value is money only if it converts exactly', () => {
  expect(amountOf('24.500', EUROS)?.minor).toBe(2450n);
  for (const value of [24.5, '2450', 1e21, null]) expect(amountOf(value, CENTS)).toBeUndefined();
  expect(amountOf(24.505, EUROS)).toBeUndefined();
});

test('each item of a list has its own currency, or else the default', () => {
  const declared = [
    { pointer: '/lines/*/sum', isMinor: true, currency: '/lines/*/unit', defaultCurrency: 'USD' },
  ];
  const inputs: Json = { lines: [{ unit: 'jpy' }, {}, { unit: 'euros' }] };
  const currencies = [0, 1, 2].map((index) => unitAt(declared, inputs, `/lines/${index}/sum`)?.currency);
  expect(currencies).toEqual(['JPY', 'USD', undefined]);
  expect(unitAt(declared, inputs, '/lines/0/count')).toBeUndefined();
});

test('a label loses its unit', () => {
  const labels = ['amountMinor', 'Amount (minor units)', 'price_in_cents', 'Margin cents', 'cents', 'Tip'];
  expect(labels.map(moneyLabel)).toEqual(['amount', 'Amount', 'price', 'Margin', 'Amount', 'Tip']);
});

test('a corrected amount is read in the currency of its time', () => {
  const correction = (...fields: object[]) => ({ kind: 'correction', stepId: 'pay', fields }) as InputChange;
  const changes = [
    correction({ path: '/sum', before: 100, after: 200 }),
    correction({ path: '/sum', before: 200, after: 300 }, { path: '/unit', before: 'EUR', after: 'JPY' }),
  ];
  const definition = { moneyInputs: [{ pointer: '/sum', isMinor: true, currency: '/unit' }] };
  const item = {
    stepId: 'pay',
    inputs: { sum: 300, unit: 'JPY' },
    definition,
    changes,
  } as unknown as ApprovalSummary;
  const sides = changes
    .flatMap((change) => changedFields(item, change))
    .flatMap(({ before, after }) => [before, after]);
  expect(sides.flatMap(({ amount }) => (amount ? formatMoney(amount) : []))).toEqual([
    '1.00 EUR',
    '2.00 EUR',
    '2.00 EUR',
    '300 JPY',
  ]);
});

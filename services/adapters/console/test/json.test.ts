import { expect, test } from 'vitest';
import { ExactNumber, type JsonObject, parseJson, printJson } from '../src/api/json';

test('preserves numbers that would lose digits as doubles', () => {
  for (const source of [
    '123456789012345678',
    '0.1234567890123456789',
    '1.50',
    '1e400',
    '-12345678901234567890',
  ]) {
    const { amount } = parseJson(`{"amount": ${source}}`) as JsonObject;
    expect(String(amount)).toBe(source);
    expect(amount).toBeInstanceOf(ExactNumber);
    expect(printJson(amount ?? null)).toBe(source);
  }
  expect(parseJson('{"amount": 2450}')).toEqual({ amount: 2450 });
});

test('parses all other values like JSON.parse', () => {
  const value = {
    text: 'a "quoted" \\ text, \u202e and \n more: [1.50]',
    list: [true, false, null, [], {}, '', -1, 0.5],
    empty: {},
  };
  const text = JSON.stringify(value, null, 1);
  const { rest } = parseJson(`{"long": 12345678901234567890, "rest": ${text}}`) as JsonObject;
  expect(rest).toEqual(value);
  expect(JSON.parse(printJson(value))).toEqual(value);
});

test('treats __proto__ as an ordinary field', () => {
  const value = parseJson('{"__proto__": {"grants": 12345678901234567890}}') as JsonObject;
  expect(Object.keys(value)).toEqual(['__proto__']);
  expect(value.grants).toBeUndefined();
});

test('rejects invalid JSON', () => {
  for (const text of ['[12345678901234567890', '{"a": 12345678901234567890,}', '[1.50] x', '["a\\"']) {
    expect(() => parseJson(text)).toThrow(SyntaxError);
  }
});

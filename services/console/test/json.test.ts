import { expect, test } from 'vitest';
import { Digits, type Members, parseJson, printJson } from '../src/api/json';

test('keeps numbers that a double would change', () => {
  for (const source of [
    '123456789012345678',
    '0.1234567890123456789',
    '1.50',
    '1e400',
    '-12345678901234567890',
  ]) {
    const { amount } = parseJson(`{"amount": ${source}}`) as Members;
    expect(String(amount)).toBe(source);
    expect(amount).toBeInstanceOf(Digits);
    expect(printJson(amount ?? null)).toBe(source);
  }
  expect(parseJson('{"amount": 2450}')).toEqual({ amount: 2450 });
});

test('reads everything else as JSON.parse does', () => {
  const value = {
    text: 'a "quoted" \\ text, \u202e and \n more: [1.50]',
    list: [true, false, null, [], {}, '', -1, 0.5],
    empty: {},
  };
  const text = JSON.stringify(value, null, 1);
  const { rest } = parseJson(`{"long": 12345678901234567890, "rest": ${text}}`) as Members;
  expect(rest).toEqual(value);
  expect(JSON.parse(printJson(value))).toEqual(value);
});

test('a member called __proto__ is a member', () => {
  const value = parseJson('{"__proto__": {"grants": 12345678901234567890}}') as Members;
  expect(Object.keys(value)).toEqual(['__proto__']);
  expect(value.grants).toBeUndefined();
});

test('refuses what is not JSON', () => {
  for (const text of ['[12345678901234567890', '{"a": 12345678901234567890,}', '[1.50] x', '["a\\"']) {
    expect(() => parseJson(text)).toThrow(SyntaxError);
  }
});

import { afterEach, expect, test, vi } from 'vitest';
import { parseJson, stringifyJson } from '../src/api/json';
import type { StepSummary } from '../src/api/types';
import { asLiteral, findProblems, isTimestamp, readJson, readNumber } from '../src/model/form-values';
import { repeatedEffects } from '../src/model/retry';
import { Schema, Unparsed } from '../src/model/schema';
import { isoTimestamp, zoneName } from '../src/model/time';
import source from './pydantic-invoice.json';

const invoice = new Schema(parseJson(JSON.stringify(source)));
afterEach(() => vi.unstubAllEnvs());

test('chooses controls for a pydantic model', () => {
  expect(invoice.fields.map(({ schema }) => schema.control).join(' ')).toBe(
    'number string array union choice string choice json',
  );
  expect(invoice.fields[3]?.schema.variantIndex({ kind: 'transfer' })).toBe(1);
});

test('omits optional defaults, and reports missing fields by path', () => {
  expect(invoice.initial()).toEqual({ lines: [{}], method: { kind: 'card' } });
  expect(
    findProblems(invoice.initial(), invoice)
      .map(({ path }) => path)
      .join(' '),
  ).toBe('/customer_id /due /lines/0/sku /lines/0/price /method/last4');
});

test.each([
  '{"$ref":"#"}',
  '{"$ref":"other.json"}',
  '{"anyOf":[{"$ref":"#"},{"type":"string"}]}',
  '{"required":["constructor"],"properties":{"constructor":{"$ref":"#"}}}',
  '{"properties":[],"required":7,"enum":{}}',
  'true',
])('handles the schema %s', (text) => {
  const schema = new Schema(parseJson(text));
  expect(() => findProblems(schema.initial(), schema)).not.toThrow();
});

test.each(['18446744073709551615', '19.90', '0.0000001', '-0', '1e400'])('preserves %s', (text) => {
  expect(stringifyJson({ value: readNumber(text), omitted: undefined })).toBe(`{"value":${text}}`);
});

test.each(['1,5', '007', '1 000', '0x10', '"1"', '1.'])('rejects the number %s', (text) => {
  expect(readNumber(text)).toBeInstanceOf(Unparsed);
});

test('rejects ambiguous and masked values', () => {
  expect(findProblems(readJson('{"a":1,\n"a":2}'))[0]?.message).toContain('duplicate field "a" at line 2');
  expect(findProblems(readNumber('1.000'), new Schema({ type: 'integer' }))).toHaveLength(1);
  expect(findProblems({ 'a/b': ['key=[MASKED SECRET]'] })[0]?.path).toBe('/a~1b/0');
  expect(isTimestamp('2027-02-30T09:00:00Z')).toBe(false);
});

test('uses JSON for values that a text area would change', () => {
  const schema = new Schema({ type: ['string', 'null'] });
  expect(['a\r\nb', null, 'a\r\nb\n', 7].map((value) => schema.canDisplay(value))).toEqual([
    true,
    true,
    false,
    false,
  ]);
});

test('escapes data that resembles a binding, except secret references', () => {
  expect(asLiteral([{ $gte: 21 }, { $secret: 'bank' }])).toEqual([
    { $literal: { $gte: 21 } },
    { $secret: 'bank' },
  ]);
});

test('a retry repeats the effects that depend on its step', () => {
  const steps = [
    { id: 'mail', order: 3, after: ['pay'] },
    { id: 'other', order: 1 },
    { id: 'pay', order: 2, needs: ['read'] },
    { id: 'read', order: 0, completedRead: true },
  ].map((step) => ({ status: 'completed', ...step }) as StepSummary);
  expect(repeatedEffects(steps, 'read').map(({ id }) => id)).toEqual(['pay', 'mail']);
});

test.each([
  ['UTC', '2027-01-15T12:00:00+00:00', 'UTC'],
  ['Europe/Berlin', '2027-07-15T12:00:00+02:00', 'UTC+2'],
  ['America/St_Johns', '2027-01-15T12:00:00-03:30', 'UTC−3:30'],
])('shows the offset in %s', (zone, text, name) => {
  vi.stubEnv('TZ', zone);
  expect([isoTimestamp(Date.parse(text)), zoneName(Date.parse(text))]).toEqual([text, name]);
});

import { expect, test } from 'vitest';
import { carryMapping } from '../src/model/column-mapping';

const columns = (...names: (string | undefined)[]) =>
  names.map((name, at) => ({ letter: 'ABC'.charAt(at), name }));
const mapping = { columns: { to: 'A', note: '' }, values: { currency: 'EUR' } };
const before = columns('Payee', 'Sum');

test('a field follows its heading to another position', () => {
  expect(carryMapping(mapping, before, columns('Sum', 'Payee'))).toEqual({
    ...mapping,
    columns: { to: 'B', note: '' },
  });
});

test('a missing or repeated heading leaves the field unmapped', () => {
  expect(carryMapping({ columns: { to: 'A' } }, before, columns('Name', 'Sum')).columns).toEqual({});
  expect(carryMapping({ columns: { to: 'A' } }, before, columns('Payee', 'Payee')).columns).toEqual({});
});

test('a fixed value never overrides a new column', () => {
  expect(carryMapping(mapping, before, columns('Payee', 'Sum', 'Currency'))).toEqual({
    columns: { to: 'A' },
    values: {},
  });
});

test('files without headings keep their letters if they have as many columns', () => {
  const unnamed = columns(undefined, undefined);
  expect(carryMapping(mapping, unnamed, unnamed)).toEqual(mapping);
  expect(carryMapping({ columns: { to: 'A' } }, unnamed, columns(undefined)).columns).toEqual({});
});

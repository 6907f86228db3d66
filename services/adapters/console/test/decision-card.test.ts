import { expect, test } from 'vitest';
import type { JsonObject } from '../src/api/json';
import type { ApprovalSummary } from '../src/api/types';
import { fileEdit, shellTokens } from '../src/model/code-inputs';
import {
  type Group,
  groupsOf,
  idOf,
  parseRequestKey,
  requestKey,
  updateGroups,
  warningSummary,
} from '../src/model/inbox';
import { inputFields, rowFields, targetsOf } from '../src/model/input-fields';
import { batchRows, listRows } from '../src/model/item-rows';
import { Schema } from '../src/model/schema';
import { totalText } from '../src/model/totals';

const definition = { effect: 'money' as const, amountInputs: [], sensitiveInputs: { '/to': 'account:iban' } };
const step = (stepId: string, amountText = '10.00 EUR', to = stepId, more = {}) =>
  ({
    executionId: 'e',
    stepId,
    amountText,
    inputs: { to },
    definition,
    approval: { blockId: stepId },
    ...more,
  }) as unknown as ApprovalSummary;

test('sorts outliers, then duplicates, then the rest in natural order', () => {
  const items = [
    step('r-10'),
    step('r-2'),
    step('r-3', '9.00 EUR', 'Ann', { alike: [{ executionId: 'e', stepId: 'r-4' }] }),
    step('r-4', '9.00 EUR', 'ANN', { alike: [{ executionId: 'e', stepId: 'r-3' }] }),
    step('r-7', '500.00 EUR'),
  ];
  expect(listRows(items, () => undefined).map(({ stepId, warnings }) => [stepId, ...warnings])).toEqual([
    ['r-7', '50× the median of 10.00 EUR'],
    ['r-3', 'Same payee and amount as row 5'],
    ['r-4', 'Same payee and amount as row 4'],
    ['r-2'],
    ['r-10'],
  ]);
});

test('marks the batch items that a vote does not cover, and those that its task warns about', () => {
  const approval = {
    batch: { dropped: [{ stepId: 'r-1' }] },
  };
  const batch = step('r', '', '', { approval, impact: { uncoveredItems: [2], untrustedItems: [3] } });
  const rows = batchRows(batch, [null, { to: 'a' }, { to: 'b' }, { to: 'c' }]);
  expect(rows.map(({ stepId, status }) => status ?? stepId)).toEqual([
    'r-3',
    'Skipped',
    'Rejected',
    'Not in this vote',
  ]);
});

test('marks every batch item that the server matched, and sorts those of a rejected batch after them', () => {
  const alike = Array.from({ length: 25 }, (_, index) => ({ item: `r-${index + 2}`, executionId: 'paid' }));
  const rejections = [{ item: 'r-1', withOthers: true }, { item: 'r-2' }];
  const batch = step('r', '', '', { approval: { batch: { dropped: [] } }, alike, rejections });
  const rows = batchRows(batch, Array(27).fill({ to: 'a' }));
  const labels = rows.map(({ stepId, warnings }) => [stepId, ...warnings]);
  expect(labels.filter((row) => row.includes('Possible duplicate'))).toHaveLength(25);
  expect(labels[0]).toEqual(['r-2', 'Rejected before', 'Possible duplicate']);
  expect(labels.slice(25)).toEqual([['r-1', 'In a rejected request'], ['r-0']]);
});

test('totals keep every digit and report missing amounts', () => {
  expect(totalText([step('a', '90071992547409.93 EUR'), step('b'), {}])).toBe(
    '90,071,992,547,419.93 EUR (incomplete: 1 without an amount)',
  );
});

test('new approvals never move a card or join a displayed list', () => {
  const shown = groupsOf([step('a'), step('r-0'), step('r-1')]);
  const ids = (...latest: string[]) =>
    updateGroups(
      shown,
      latest.map((id) => step(id)),
    ).map((group) => group.map(idOf).join());
  expect(ids('b', 'r-1', 'r-2')).toEqual(['a', 'r-0,r-1', 'b']);
  expect(ids('r-2')).toEqual(['a', 'r-0,r-1', 'r-2']);
});

test('only the schema provides labels and targets', () => {
  const schema = new Schema({
    required: ['to'],
    properties: { to: { title: 'Payee' }, dryRun: { default: false } },
  });
  const fields = inputFields({ Payee: 'Ann', to: null }, schema);
  expect(fields.map(({ label, value, isDefault }) => [label, value, isDefault])).toEqual([
    ['Payee', null, false],
    ['Dry run', false, true],
    [undefined, 'Ann', false],
  ]);
  expect(targetsOf({ path: 'x', to: ['a', 'b'] }, definition).map(({ text }) => text)).toEqual(['a, b']);
});

test('diffs keep final line breaks and removed lines that resemble headers', () => {
  const lines = (inputs: JsonObject) =>
    fileEdit(inputFields(inputs, new Schema({})))?.lines.map(({ kind, text }) => `${kind} ${text}`);
  expect(lines({ old_string: 'a\n', new_string: 'a' })).toEqual(['same a', 'removed ']);
  expect(lines({ patch: '--- a\n+++ b\n@@ -1 +0 @@\n--- note' })).toEqual([
    'same --- a',
    'same +++ b',
    'same @@ -1 +0 @@',
    'removed -- note',
  ]);
  expect(lines({ oldText: 'a', newText: 'a' })).toBeUndefined();
  expect(lines({ content: 'a message' })).toBeUndefined();
});

test('highlighting finds each program and keeps every character', () => {
  const command = `A=1 ls 'a;b' 2>&1 | wc $(pwd)\r\necho "open \u202e\\`;
  const tokens = shellTokens(command);
  expect(tokens.map(({ text }) => text).join('')).toBe(command);
  expect(tokens.filter(({ kind }) => kind === 'program').map(({ text }) => text)).toEqual([
    'ls',
    'wc',
    'pwd',
    'echo',
  ]);
});

test('an unusual row is reported above the vote buttons until it is decided', () => {
  const list: Group = [step('r-0'), step('r-1'), step('r-2', '900.00 EUR')];
  expect(warningSummary(list)).toEqual(['1 item with warnings']);
  expect(warningSummary(list, (id) => id !== 'r-2')).toEqual([]);
});

test('a request in a URL identifies its call', () => {
  expect(parseRequestKey(requestKey(step('r-1')))).toEqual({
    executionId: 'e',
    blockId: 'r-1',
    stepId: 'r-1',
  });
  for (const key of ['', 'e', 'e.b.', '../x.b.s']) expect(parseRequestKey(key)).toBeUndefined();
});

test('lists the fields of a declared request body in a row', () => {
  const pointers = (schema: JsonObject) =>
    rowFields({ body: { a: 1 } }, new Schema(schema)).map(({ pointer }) => pointer);
  expect(pointers({ type: 'object', properties: { body: { type: 'object' } } })).toEqual(['/body/a']);
  expect(pointers({})).toEqual(['/body']);
});

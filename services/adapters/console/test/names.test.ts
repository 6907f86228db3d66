import { expect, test } from 'vitest';
import type { BundleSummary } from '../src/api/types';
import { rowName } from '../src/model/batch';
import { inputLabel } from '../src/model/money-inputs';
import { ruleCounts } from '../src/model/overview';
import { previousVersion, restoreMessage, undoMessage } from '../src/model/policy-history';
import { Schema } from '../src/model/schema';
import { outlineOf } from '../src/model/schema-outline';

test('rows count from 1', () => {
  expect(['item-0', 'pay-2-17', 'pay'].map(rowName)).toEqual(['Row 1', 'Row 18', 'pay']);
});

test('an input name becomes a label', () => {
  expect(['amountMinor', 'order_id', 'percents'].map(inputLabel)).toEqual(['Amount', 'Order id', 'Percents']);
});

test('the overview counts each rule once', () => {
  const counts = { 'rule-2.approval': 4, 'rule-2': 4, 'rule-3': 3, 'rule-3.2': 2, 'large-payments': 1 };
  const policies = Object.entries(counts).map(([policyId, count]) => ({
    policyId,
    count,
    segment: policyId,
  }));
  expect(ruleCounts(policies)).toEqual([
    { label: 'Rule 3', count: 5, segment: undefined },
    { label: 'Rule 2', count: 4, segment: 'rule-2' },
    { label: 'large-payments', count: 1, segment: 'large-payments' },
  ]);
});

test('a schema outline resolves references, even circular ones', () => {
  const Pay = { type: 'object', properties: { to: { type: 'string' }, next: { $ref: '#/$defs/Pay' } } };
  const fields = outlineOf(new Schema({ $defs: { Pay }, properties: { body: { $ref: '#/$defs/Pay' } } }));
  expect(fields.map(({ name, description }) => `${name}: ${description}`)).toEqual([
    'body: object',
    'body.to: string',
    'body.next: object',
    'body.next.to: string',
    'body.next.next: object',
  ]);
});

test('default history messages do not nest', () => {
  const version = (message: string) => ({ hash: 'h', message });
  expect(restoreMessage(version('Roll back to “Roll back to “Add rule””'))).toBe('Restore “Add rule”');
  expect(restoreMessage(version('Undo “Add rule”'))).toBe('Undo “Add rule”');
  expect(undoMessage(version('Add rule'), version('First'))).toBe('Undo “Add rule”');
  expect(undoMessage(version('Undo “Add rule”'), version('Add rule'))).toBe('Restore “Add rule”');
});

test('an undo skips rejected versions', () => {
  const versions = ['refused', 'active', 'refused', 'replaced', 'replaced'].map(
    (status, at) => ({ status, hash: String(at) }) as BundleSummary,
  );
  expect(previousVersion(versions)?.hash).toBe('3');
  expect(previousVersion(versions.slice(0, 3))).toBeUndefined();
});

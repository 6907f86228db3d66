import { expect, test } from 'vitest';
import { changesOf } from '../src/model/diff';

const diff = (before: string, after: string) =>
  changesOf(before, after).map(
    ({ kind, text }) => ({ same: ' ', added: '+', removed: '-', skipped: '…' })[kind] + text,
  );

test('reports added and removed lines with context', () => {
  const before = 'a\nb\nc\nd\ne\nf\ng\nh\ni\nj\n';
  expect(diff(before, before)).toEqual([]);
  expect(diff(before, before.replace('f\n', 'F\nF2\n'))).toEqual([
    '…',
    ' c',
    ' d',
    ' e',
    '-f',
    '+F',
    '+F2',
    ' g',
    ' h',
    ' i',
    '…',
  ]);
  expect(diff('', 'a\nb\n')).toEqual(['+a', '+b']);
  expect(diff('a\nb', '')).toEqual(['-a', '-b']);
});

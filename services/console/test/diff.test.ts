import { expect, test } from 'vitest';
import { changesOf } from '../src/model/diff';

const told = (before: string, after: string) =>
  changesOf(before, after).map(
    ({ kind, text }) => ({ same: ' ', added: '+', removed: '-', skipped: '…' })[kind] + text,
  );

test('tells what was added and removed, with a few lines around', () => {
  const before = 'a\nb\nc\nd\ne\nf\ng\nh\ni\nj\n';
  expect(told(before, before)).toEqual([]);
  expect(told(before, before.replace('f\n', 'F\nF2\n'))).toEqual([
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
  expect(told('', 'a\nb\n')).toEqual(['+a', '+b']);
  expect(told('a\nb', '')).toEqual(['-a', '-b']);
});

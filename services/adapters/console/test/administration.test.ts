import { expect, test } from 'vitest';
import { parseJson, printJson } from '../src/api/json';
import type { Bundle } from '../src/api/types';
import { decodeFile } from '../src/model/form-input';
import { parseManifest } from '../src/model/manifest';
import { applyRuleChange, type Rule } from '../src/model/notice-rules';
import { bundleOf, locate, mergeTexts, SETTINGS, textsOf } from '../src/model/policy-draft';
import {
  bestMatches,
  DAY_MS,
  describePeriod,
  parsePeriod,
  permanentText,
  recordName,
  targetGroups,
} from '../src/model/retention';

test('files are decoded or rejected', () => {
  for (const bytes of [
    [239, 187, 191, 97, 13, 10],
    [255, 254, 97, 0, 10, 0],
    [254, 255, 0, 97, 0, 10],
  ]) {
    expect(decodeFile(new Uint8Array(bytes))).toBe('a\n');
  }
  for (const bytes of [
    [97, 0],
    [233, 97],
  ])
    expect(() => decodeFile(new Uint8Array(bytes))).toThrow('UTF-8');
});

test('other files are not mistaken for manifests', () => {
  for (const text of ['null', '[]', '{"skill": 1}'])
    expect(() => parseManifest(text)).toThrow('not a skill manifest');
  expect(() => parseManifest('')).toThrow('line 1');
});

test('a rule change keeps concurrent changes', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((to) => ({ on: ['approval.waits'], to: [to] })) as [Rule, Rule, Rule];
  expect(applyRuleChange([b, a], a, c)).toEqual([b, c]);
  expect(applyRuleChange([b, a], a, undefined)).toEqual([b]);
  expect(applyRuleChange([a], undefined, a)).toEqual([a]);
  expect(() => applyRuleChange([b], a, c)).toThrow('has been changed');
});

test('a retention period is at least a day, and includes leap days', () => {
  for (const count of ['', '0', '0.5', '-1', '1e2', '1.000', '99999'])
    expect(() => parsePeriod(count, 'days')).toThrow();
  expect(parsePeriod('7', 'years')).toBe(2557 * DAY_MS);
  expect([2557, 90, 1.5].map((days) => describePeriod(days * DAY_MS))).toEqual([
    '7 years',
    '90 days',
    '1 day 12 h',
  ]);
});

test('permanent text contains no personal data', () => {
  expect(() => permanentText('reason', 'For jane@example.com')).toThrow('permanently');
  expect(() => recordName('erase-jane-doe', ['Jane  Doe'])).toThrow('permanently');
  expect(permanentText('reason', 'Ticket 10423', ['1042'])).toBe('Ticket 10423');
});

test('erasure prefers whole matches, and splits large requests', () => {
  const whole = { id: 'message:1', executions: 0, isTarget: true };
  const partial = { ...whole, isPartial: true };
  expect(bestMatches([partial, whole, partial])).toEqual([whole]);
  expect(targetGroups(Array(257).fill('')).map(({ length }) => length)).toEqual([256, 1]);
});

test('a draft keeps every field and digit', () => {
  const bundle = parseJson(
    '{"thresholds":{"a":9007199254740993},"future":[1],"schema":"s","policies":{"Settings":"x\\r\\n"}}',
  );
  expect(printJson(bundleOf(textsOf(bundle as Bundle)))).toBe(printJson(bundle));
});

test.each(['{\n"a": x}', '{"a": 1,\n}', '{"a": 1,\n"a": 2}', '{\n"policies": {}}', '{}\n{}', '{\n"a": "b'])(
  'the error in %j is on line 2',
  (text) => {
    expect(() => bundleOf({ [SETTINGS]: text })).toThrow(expect.objectContaining({ line: 2 }));
  },
);

test('a finding is located in the settings', () => {
  const texts = textsOf({ concurrency: { a: 1, 'a/b': 0 } });
  expect(locate(texts, { path: '/bundle/concurrency/a~1b', message: '' })).toMatchObject({
    tab: SETTINGS,
    line: 4,
  });
});

test('drafts merge unless both changed the same file', () => {
  expect(mergeTexts({ a: '1', b: '1' }, { a: '2', b: '1' }, { a: '1', c: '1' })).toEqual({ a: '2', c: '1' });
  expect(mergeTexts({ a: '1' }, { a: '2' }, {})).toBeUndefined();
});

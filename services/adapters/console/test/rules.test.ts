import { expect, test } from 'vitest';
import type { Bundle, ChangedVerdict } from '../src/api/types';
import { projectLines, suggestName } from '../src/model/connection';
import { changesManaged } from '../src/model/managed';
import { fieldsOf, type RuleFields, ruleOf } from '../src/model/rule-form';
import { entriesNaming, type Rule, ruleChanges, ruleSentence, without } from '../src/model/rules';
import { changedCalls, impactOf } from '../src/model/simulation';

const RULES: [Rule, string][] = [
  [
    { allow: ['shop/refund'], amount: 'up to 1.500 KWD', limit: '5 per month per agent', user: ['ann'] },
    'Allow calls to shop/refund up to 1.500 KWD when the user is ann, at most 5 calls per month per agent',
  ],
  [
    { ask: ['*'], only: 'writes', approvers: ['ann', 'finance'], quorum: 2, reason: 'Careful' },
    'Ask 2 of ann or finance before writes with any tool',
  ],
  [
    {
      deny: ['files', 'mail/send*'],
      when: { code: ['7', 'a, b'], size: { min: 0.25, max: 9 } },
      agent: ['bot'],
    },
    'Deny calls to any tool of files or mail/send* when code is 7 or a, b and size is at least 0.25 and size is at most 9 and the agent is bot',
  ],
];

test.each(RULES)('a rule reads as a sentence, and the form keeps all of it: %j', (rule, sentence) => {
  expect(ruleSentence(rule).text).toBe(sentence);
  expect(ruleOf(fieldsOf(rule))).toEqual(rule);
});

test.each<[Partial<RuleFields>, string]>([
  [{ tools: [''] }, 'Select a tool'],
  [{ comparison: 'over', amount: '5' }, 'only up to an amount'],
  [{ comparison: 'up to', amount: '-5' }, 'cannot be negative'],
  [{ limitKind: 'calls', limit: '1.5' }, 'whole number'],
  [{ conditions: [{ argument: 'size', operator: 'max', value: '1e3' }] }, 'with a number'],
  [{ conditions: [{ argument: 'size', operator: 'max', value: '9007199254740993' }] }, 'with a number'],
  [
    {
      conditions: [
        { argument: 'to', operator: 'is', value: 'a' },
        { argument: 'to', operator: 'domain', value: 'b' },
      ],
    },
    'one kind of comparison',
  ],
])('the form rejects %j', (fields, message) => {
  expect(() => ruleOf({ ...fieldsOf({ allow: 'shop' }), ...fields })).toThrow(message);
});

test('a review lists only the rules that change', () => {
  const [a, b, c] = [{ deny: 'a' }, { ask: 'b' }, { allow: 'c' }];
  const describe = (before: Rule[], after: Rule[]) =>
    ruleChanges(before, after).map(({ kind, number }) => `${kind} ${number}`);
  expect(describe([a, b], [c, b])).toEqual(['removed 1', 'added 1']);
  expect(describe([a, b, c], [b, a, c])).toEqual(['moved 1', 'moved 2']);
  expect(() => without([a], b)).toThrow('Someone else');
});

test('the impact compares with the active policy, and counts a batch once', () => {
  const change = (executionId: string, steps: Record<string, [string, string, object?]>) =>
    ({
      executionId,
      steps: Object.fromEntries(
        Object.entries(steps).map(([id, [was, now, call]]) => [
          id,
          { was: { verdict: was }, now: { verdict: now }, call },
        ]),
      ),
    }) as unknown as ChangedVerdict;
  const amount = (minor: number, currency = 'EUR') => ({ minor, currency });
  const alreadyAutomatic = change('1', { pay: ['assist', 'autonomous', { amount: amount(1) }] });
  const candidate = [
    alreadyAutomatic,
    change('2', { pay: ['assist', 'autonomous', { amount: amount(20), outcome: 'rejected' }] }),
    change('3', {
      pay: ['assist', 'blocked', { amount: amount(300), items: 1 }],
      'pay-0': ['assist', 'blocked', { amount: amount(300), itemOf: 'pay' }],
    }),
  ];
  const active = [
    alreadyAutomatic,
    change('4', { pay: ['autonomous', 'assist', { amount: amount(4, 'USD') }] }),
  ];
  const { automatic, rejected, denied } = impactOf(changedCalls(candidate, active));
  expect(automatic.money).toEqual([
    { minor: 20n, currency: 'EUR' },
    { minor: 4n, currency: 'USD' },
  ]);
  expect(rejected.calls.map(({ executionId }) => executionId)).toEqual(['2']);
  expect(denied.money).toEqual([{ minor: 300n, currency: 'EUR' }]);
});

test('a draft may change everything that the project file does not manage', () => {
  const active = {
    policies: { 'a.cedar': '', 'b.cedar': '' },
    project: { generated: ['/policies/a.cedar'] },
  };
  expect(changesManaged(active, { ...active, policies: { 'a.cedar': '' } })).toBe(false);
  expect(changesManaged(active, { ...active, policies: { 'b.cedar': '' } })).toBe(true);
  expect(changesManaged(active, { policies: active.policies })).toBe(true);
});

test('the lines for a project file refer to a variable', () => {
  const url = 'https://mcp.my-shop.example/mcp';
  expect(projectLines({ name: suggestName(url), url, isApi: false, headerName: 'Authorization' })).toBe(
    `tools:\n  my-shop:\n    url: "${url}"\n    headers: { "Authorization": "Bearer \${MY_SHOP_TOKEN}" }`,
  );
});

test('the rules and budgets that name a server are found', () => {
  const rules = [{ deny: ['mail', 'shop/drop'] }, { ask: 'shopping' }, { allow: 'shop__list' }, { ask: '*' }];
  const budgets = { orders: { tools: 'shop/order*' }, messages: { tools: ['mail'] } };
  const bundle = { project: { declared: { rules, budgets } } } as unknown as Bundle;
  expect(entriesNaming(bundle, 'shop')).toEqual(['rule 1', 'rule 3', 'the budget orders']);
});

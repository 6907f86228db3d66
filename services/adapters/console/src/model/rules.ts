/** Rules in the format of the project file, and their sentences. The server compiles them. */
import type * as Api from '../../../../../shared/sdk/typescript/src/operations';
import { stringifyJson } from '../api/json';
import type { Bundle, Sentence } from '../api/types';
import { managedBy } from './managed';
import { formatMoney, type MoneyValue, parseMoney } from './money';

export type Rule = Api.Rule;
export type Decision = 'allow' | 'ask' | 'deny';
export type Scalar = string | number | boolean;

/** The generated file of the rules that were written in the console. */
export const CONSOLE_FILE = 'console-rules.cedar';

export const OPERATORS = {
  is: 'is',
  under: 'is in the folder',
  domain: 'is in the domain',
  startsWith: 'starts with',
  min: 'is at least',
  max: 'is at most',
  sql: 'is SQL of the kind',
  any: 'can be anything',
};
export type Operator = keyof typeof OPERATORS;

export function rulesOf(bundle: Bundle | undefined): Rule[] {
  const { rules } = managedBy(bundle);
  return rules.length > 0 ? rules : ((bundle?.console as { rules?: Rule[] } | undefined)?.rules ?? []);
}

export const listOf = <T>(value: T | T[] | null | undefined): T[] =>
  value === undefined || value === null ? [] : Array.isArray(value) ? value : [value];

export const decisionOf = (rule: Rule): Decision => (rule.allow ? 'allow' : rule.ask ? 'ask' : 'deny');

/** Returns the rules and budgets that name a server, as `rule 2` or `the budget refunds`. */
export function entriesNaming(bundle: Bundle | undefined, server: string): string[] {
  const names = (patterns: string | string[] | null | undefined) =>
    listOf(patterns).some((pattern) => pattern.split(pattern.includes('/') ? '/' : '__')[0] === server);
  const rules = rulesOf(bundle).flatMap((rule, index) =>
    names(rule[decisionOf(rule)]) ? [`rule ${index + 1}`] : [],
  );
  const budgets = Object.entries(managedBy(bundle).budgets).filter(([, { tools }]) => names(tools));
  return [...rules, ...budgets.map(([name]) => `the budget ${name}`)];
}

/** The server returns rules in one canonical form. */
export const isSameRule = (one: Rule, other: Rule) => stringifyJson(one) === stringifyJson(other);

/** Returns each test of each argument. The values of one test are alternatives. */
export function testsOf(rule: Rule): { argument: string; operator: Operator; values: Scalar[] }[] {
  return Object.entries(rule.when ?? {}).flatMap(([argument, condition]) => {
    const tests = typeof condition === 'object' && !Array.isArray(condition) ? condition : { is: condition };
    return Object.entries(tests).map(([operator, values]) => ({
      argument,
      operator: operator as Operator,
      values: listOf(values as Scalar | Scalar[]),
    }));
  });
}

function moneyOf(number: string, code: string): MoneyValue | undefined {
  const currency = code.toUpperCase();
  const { minor } = parseMoney(number, currency, 'en-US');
  return minor === undefined ? undefined : { minor, currency };
}

/** Reads `up to 50 EUR` or `over 50 EUR`. */
export function amountOf(rule: Rule) {
  const [, word, number, currency] = /(to|over)\s+(\S+)\s+(\w{3})\s*$/.exec(String(rule.amount)) ?? [];
  const money = number && currency ? moneyOf(number, currency) : undefined;
  return money && { comparison: word === 'over' ? ('over' as const) : ('up to' as const), money };
}

/** Reads `20 per hour`, `500 EUR per day` or `5 per month per agent`. */
export function limitOf(rule: Rule) {
  const pattern = /^\s*(\S+)\s+(?:calls?\s+|(\w{3})\s+)??per\s+(\w+)(\s+per\s+agent)?\s*$/;
  const [, number, currency, period, perAgent] = pattern.exec(String(rule.limit)) ?? [];
  if (!number || !period) return undefined;
  const money = currency ? moneyOf(number, currency) : undefined;
  return { number, money, period, isPerAgent: perAgent !== undefined };
}

type Part = Sentence['parts'][number];

const text = (words: string): Part => ({ kind: 'text', text: words });
const value = (words: Scalar): Part => ({ kind: 'value', text: String(words) });
const money = (amount: MoneyValue): Part => ({ kind: 'money', text: formatMoney(amount) });

const joined = (items: Part[][], word: string) =>
  items.flatMap((item, index) => (index > 0 ? [text(` ${word} `), ...item] : item));

const anyOf = (values: Scalar[]) =>
  joined(
    values.map((one) => [value(one)]),
    'or',
  );

function toolParts(pattern: string): Part[] {
  if (pattern === '*') return [text('any tool')];
  const server = /^([^/*]+)(?:\/\*)?$/.exec(pattern)?.[1];
  return server && !server.includes('__') ? [text('any tool of '), value(server)] : [value(pattern)];
}

function openingParts(rule: Rule): Part[] {
  const calls = rule.only ? `${rule.only === 'reads' ? 'reads' : 'writes'} with ` : 'calls to ';
  if (rule.allow) return [text(`Allow ${calls}`)];
  if (rule.deny) return [text(`Deny ${calls}`)];
  const quorum = rule.quorum ?? 1;
  const approvers = rule.approvers
    ? [text(quorum > 1 ? `${quorum} of ` : ''), ...anyOf(listOf(rule.approvers))]
    : [text(quorum > 1 ? `${quorum} approvers` : 'an approver')];
  return [text('Ask '), ...approvers, text(` before ${calls}`)];
}

/** Such as "Allow calls to shop/refund up to 50.00 EUR, at most 500.00 EUR per day". */
export function ruleSentence(rule: Rule): Sentence {
  const parts = [...openingParts(rule), ...joined(listOf(rule[decisionOf(rule)]).map(toolParts), 'or')];
  const amount = amountOf(rule);
  if (amount) parts.push(text(` ${amount.comparison} `), money(amount.money));
  const conditions = testsOf(rule).map(({ argument, operator, values }) => [
    value(argument),
    ...(operator === 'any'
      ? [text(` ${OPERATORS.any}`)]
      : [text(` ${OPERATORS[operator]} `), ...anyOf(values)]),
  ]);
  if (rule.agent) conditions.push([text('the agent is '), ...anyOf(listOf(rule.agent))]);
  if (rule.user) conditions.push([text('the user is '), ...anyOf(listOf(rule.user))]);
  if (rule.channel) conditions.push([text('the channel is '), ...anyOf(listOf(rule.channel))]);
  if (conditions.length > 0) parts.push(text(' when '), ...joined(conditions, 'and'));
  const limit = limitOf(rule);
  if (limit) {
    const calls = text(limit.number === '1' ? '1 call' : `${limit.number} calls`);
    const period = ` per ${limit.period}${limit.isPerAgent ? ' per agent' : ''}`;
    parts.push(text(', at most '), limit.money ? money(limit.money) : calls, text(period));
  }
  if (rule.amount === '') parts.push(text(' (no effect: a value is empty)'));
  return { text: parts.map((part) => part.text).join(''), parts };
}

export interface RuleChange {
  kind: 'added' | 'removed' | 'moved';
  rule: Rule;
  /** The position, starting at 1. For a removed rule, its earlier one. */
  number: number;
}

export function ruleChanges(before: Rule[], after: Rule[]): RuleChange[] {
  const isIn = (rules: Rule[]) => (rule: Rule) => rules.some((other) => isSameRule(rule, other));
  const changes: RuleChange[] = [];
  for (const [index, rule] of before.entries()) {
    if (!isIn(after)(rule)) changes.push({ kind: 'removed', rule, number: index + 1 });
  }
  const earlierOrder = before.filter(isIn(after));
  for (const [index, rule] of after.entries()) {
    if (!isIn(before)(rule)) {
      changes.push({ kind: 'added', rule, number: index + 1 });
      continue;
    }
    const earlier = earlierOrder.shift();
    if (!earlier) changes.push({ kind: 'added', rule, number: index + 1 });
    else if (!isSameRule(earlier, rule)) changes.push({ kind: 'moved', rule, number: index + 1 });
  }
  return changes;
}

/** Removes a rule from the current list, which someone else may have changed in the meantime. */
export function without(rules: Rule[], rule: Rule): Rule[] {
  const index = rules.findIndex((other) => isSameRule(rule, other));
  if (index < 0) throw new Error('Someone else has just changed or removed this rule.');
  return rules.filter((_, at) => at !== index);
}

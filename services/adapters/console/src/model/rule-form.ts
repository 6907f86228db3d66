/** A rule as the fields of a form, and back. */
import type { ActionSummary } from '../api/types';
import { InvalidField, splitList } from './form-input';
import { decimalText, NO_CURRENCY, parseMoney } from './money';
import {
  amountOf,
  type Decision,
  decisionOf,
  limitOf,
  listOf,
  type Operator,
  type Rule,
  type Scalar,
  testsOf,
} from './rules';

export interface ConditionRow {
  argument: string;
  operator: Operator;
  value: string;
  /** The stored value, whose type is kept unless it is edited. */
  original?: Scalar;
}

export interface RuleFields {
  decision: Decision;
  tools: string[];
  only: '' | 'reads' | 'writes';
  comparison: '' | 'up to' | 'over';
  amount: string;
  currency: string;
  conditions: ConditionRow[];
  agents: string;
  /** The form has no fields for users and channels, but keeps them. */
  users: string[];
  channels: string[];
  limitKind: '' | 'calls' | 'money';
  limit: string;
  limitCurrency: string;
  period: string;
  isPerAgent: boolean;
  approvers: string;
  quorum: string;
  reason: string;
}

export function fieldsOf(rule: Rule): RuleFields {
  const amount = amountOf(rule);
  const limit = limitOf(rule);
  const currency = amount?.money.currency ?? limit?.money?.currency ?? 'EUR';
  return {
    decision: decisionOf(rule),
    tools: listOf(rule[decisionOf(rule)]),
    only: rule.only ?? '',
    comparison: amount?.comparison ?? '',
    amount: amount ? decimalText(amount.money) : '',
    currency,
    conditions: testsOf(rule).flatMap(({ values, ...test }) =>
      values.map((original) => ({ ...test, value: String(original), original })),
    ),
    agents: listOf(rule.agent).join(', '),
    users: listOf(rule.user),
    channels: listOf(rule.channel),
    limitKind: limit ? (limit.money ? 'money' : 'calls') : '',
    limit: limit?.money ? decimalText(limit.money) : (limit?.number ?? ''),
    limitCurrency: limit?.money?.currency ?? currency,
    period: limit?.period ?? 'day',
    isPerAgent: limit?.isPerAgent ?? false,
    approvers: listOf(rule.approvers).join(', '),
    quorum: String(rule.quorum ?? 1),
    reason: rule.reason ?? '',
  };
}

/** Throws an `InvalidField`. Fields that do not apply to the decision are ignored. */
export function ruleOf(fields: RuleFields): Rule {
  const { decision } = fields;
  if (fields.tools.length === 0 || fields.tools.includes(''))
    throw new InvalidField('tools', 'Select a tool.');
  const rule: Rule = { [decision]: [...new Set(fields.tools)] };
  if (fields.only) rule.only = fields.only;
  if (fields.comparison === 'over' && decision === 'allow') {
    throw new InvalidField('amount', 'A rule can allow calls only up to an amount.');
  }
  if (fields.comparison) {
    rule.amount = `${fields.comparison} ${moneyText('amount', fields.amount, fields.currency)}`;
  }
  if (fields.conditions.length > 0) rule.when = conditionsOf(fields.conditions);
  if (splitList(fields.agents).length > 0) rule.agent = splitList(fields.agents);
  if (fields.users.length > 0) rule.user = fields.users;
  if (fields.channels.length > 0) rule.channel = fields.channels;
  if (decision === 'allow' && fields.limitKind) {
    const max =
      fields.limitKind === 'money'
        ? moneyText('limit', fields.limit, fields.limitCurrency)
        : count('limit', fields.limit, 1_000_000_000);
    rule.limit = `${max} per ${fields.period}${fields.isPerAgent ? ' per agent' : ''}`;
  }
  if (decision === 'ask') {
    const quorum = count('quorum', fields.quorum, 20);
    if (splitList(fields.approvers).length > 0) rule.approvers = splitList(fields.approvers);
    if (quorum > 1) rule.quorum = quorum;
  }
  if (fields.reason.trim()) rule.reason = fields.reason.trim();
  return rule;
}

function moneyText(field: string, typed: string, code: string): string {
  const currency = code.trim().toUpperCase();
  if (!/^[A-Z]{3}$/.test(currency)) throw new InvalidField(field, 'Enter a currency code, such as EUR.');
  const { minor, error } = parseMoney(typed, currency);
  if (minor === undefined) throw new InvalidField(field, `${error}.`);
  if (minor < 0n) throw new InvalidField(field, 'The amount cannot be negative.');
  return `${decimalText({ minor, currency }, '.')} ${currency}`;
}

function count(field: string, typed: string, max: number): number {
  const number = /^\d+$/.test(typed.trim()) ? Number(typed) : 0;
  if (number >= 1 && number <= max) return number;
  throw new InvalidField(field, `Enter a whole number from 1 to ${max.toLocaleString('en')}.`);
}

function conditionsOf(rows: ConditionRow[]): NonNullable<Rule['when']> {
  const invalid = (message: string) => new InvalidField('conditions', message);
  const byArgument = new Map<string, ConditionRow[]>();
  for (const row of rows) {
    const argument = row.argument.trim();
    const hasValue = row.operator === 'any' || row.value.trim();
    if (!argument || !hasValue) throw invalid('Enter an argument and a value for each condition.');
    byArgument.set(argument, [...(byArgument.get(argument) ?? []), row]);
  }
  const conditions = [...byArgument].map(([argument, own]) => {
    const operators = new Set(own.map(({ operator }) => operator));
    if (own.every(({ operator }) => operator === 'min' || operator === 'max')) {
      if (operators.size < own.length) throw invalid(`\`${argument}\` has the same bound twice.`);
      if (own.some((row) => boundOf(row) === undefined)) {
        throw invalid(`Compare \`${argument}\` with a number, such as 5 or 0.25.`);
      }
      return [argument, Object.fromEntries(own.map((row) => [row.operator, boundOf(row)]))];
    }
    const [operator = 'is', ...others] = operators;
    if (others.length > 0) throw invalid(`Use one kind of comparison for \`${argument}\`.`);
    if (operator === 'any') return [argument, { any: true }];
    if (operator === 'sql') {
      const sql = own.map((it) => it.value.trim().toLowerCase()).join();
      if (sql !== 'read' && sql !== 'write') throw invalid('Enter `read` or `write` as the kind of SQL.');
      return [argument, { sql }];
    }
    return [
      argument,
      operator === 'is' ? own.map(scalarOf) : { [operator]: own.map((it) => it.value.trim()) },
    ];
  });
  return Object.fromEntries(conditions);
}

/** Reads a bound with up to six decimals, unless a double would round it. */
function boundOf({ value }: ConditionRow): number | undefined {
  const typed = value.trim();
  if (!/^-?\d+(\.\d{1,6})?$/.test(typed)) return undefined;
  const shortest = typed.includes('.') ? typed.replace(/\.?0+$/, '') : typed;
  return String(Number(typed)) === shortest ? Number(typed) : undefined;
}

/** As in YAML, a value can be a number or a boolean. The server converts it if the argument is a string. */
function scalarOf({ value, original }: ConditionRow): Scalar {
  if (original !== undefined && String(original) === value) return original;
  const typed = value.trim();
  if (typed === 'true' || typed === 'false') return typed === 'true';
  return Number.isSafeInteger(Number(typed)) && String(Number(typed)) === typed ? Number(typed) : typed;
}

/** Returns the actions that the form's choices select. It determines only which fields are offered. */
export const selectedActions = (actions: ActionSummary[], tools: string[]) =>
  actions.filter(({ skillKey, action }) =>
    tools.some((tool) => ['*', skillKey, `${skillKey}/${action}`].includes(tool)),
  );

export const movesMoney = ({ effect, labels }: ActionSummary) =>
  effect === 'money' || labels.includes('money');

export function argumentNames(actions: ActionSummary[]): string[] {
  const namesIn = (schema: unknown, depth: number): string[] =>
    Object.entries((schema as { properties?: object } | null)?.properties ?? {}).flatMap(([name, field]) => {
      const nested = depth > 0 ? namesIn(field, depth - 1) : [];
      return nested.length > 0 ? nested.map((inner) => `${name}.${inner}`) : [name];
    });
  return [...new Set(actions.flatMap(({ input }) => namesIn(input, 2)))].sort();
}

/** A new denial goes before the first rule for the same server, which would override it. Other rules go last. */
export function defaultPosition({ decision, tools }: RuleFields, others: Rule[]): number {
  const serverOf = (tool: string) => tool.split(/\/|__/)[0];
  const overlaps = (rule: Rule) =>
    listOf(rule[decisionOf(rule)]).some((other) =>
      tools.some((tool) => tool === '*' || ['*', serverOf(tool)].includes(serverOf(other))),
    );
  const index = decision === 'deny' ? others.findIndex(overlaps) : -1;
  return index < 0 ? others.length : index;
}

/** Whether the tools that move money all name no currency, so that a rule's amounts cannot have one. */
export function lacksCurrency(actions: Pick<ActionSummary, 'moneyInputs'>[]): boolean {
  const inputs = actions.flatMap(({ moneyInputs }) => moneyInputs ?? []);
  return inputs.length > 0 && inputs.every((one) => !one.currency && one.defaultCurrency === NO_CURRENCY);
}

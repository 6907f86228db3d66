import type { Output } from '../api/types';

export type Rule = Output<'notice.list'>['rules'][number];

export const TRIGGERS: Record<Rule['on'][number], string> = {
  'approval.waits': 'Approval requested',
  'approval.expires': 'Approval about to expire',
  'approval.escalated': 'Approval escalated',
  'execution.failed': 'Execution failed',
  'incident.raised': 'Incident raised',
};

const identity = ({ on, to, minutesBefore }: Rule) =>
  JSON.stringify([[...on].sort(), [...to].sort(), minutesBefore]);

/**
 * Adds, replaces or deletes one rule in the latest list, so that concurrent changes to other rules are kept.
 * Repeating an addition has no effect.
 */
export function applyRuleChange(latest: Rule[], before: Rule | undefined, after: Rule | undefined): Rule[] {
  const indexOf = (rule: Rule) => latest.findIndex((it) => identity(it) === identity(rule));
  if (!before) return after && indexOf(after) < 0 ? [...latest, after] : latest;
  const index = indexOf(before);
  if (index < 0)
    throw new Error(
      'This rule has been changed or deleted since you opened it. Go back to review the current rules.',
    );
  return latest.flatMap((rule, at) => (at === index ? (after ?? []) : rule));
}

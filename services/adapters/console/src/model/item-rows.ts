/** The rows of the table that displays a batch, or the separately approved steps of a list. */
import type { Json } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { batchWarnings, warningsOf } from './approval';
import { type Target, targetsOf } from './input-fields';
import { parseAmount } from './money';
import { matchesByItem, REJECTED_WITH_OTHERS, similarLabels } from './similar';
import { localAmount } from './totals';

export interface Row {
  key: string;
  stepId: string;
  inputs: Json | undefined;
  amountText: string | undefined;
  targets: Target[];
  warnings: string[];
  isOutlier?: boolean;
  /** Present if the row is no longer part of the decision. */
  status: string | undefined;
}

const OUTLIER_FACTOR = 3n;
const OUTLIER_SAMPLE_MIN = 3;
export const natural = new Intl.Collator('en', { numeric: true });

export function batchRows(item: ApprovalSummary, items: Json[]): Row[] {
  const dropped = new Set(item.approval.batch?.dropped.map(({ stepId }) => stepId));
  const uncovered = new Set(item.impact?.uncoveredItems);
  const reported = batchWarnings(item);
  const matchesOf = matchesByItem(item);
  const rows = items.map((inputs, index): Row => {
    const stepId = `${item.stepId}-${index}`;
    return {
      key: stepId,
      stepId,
      inputs: inputs ?? undefined,
      amountText: inputs === null ? undefined : item.impact?.itemAmounts?.[index],
      targets: targetsOf(inputs, item.definition),
      warnings: [
        ...similarLabels(item, matchesOf(stepId)),
        ...reported.filter(({ indexes }) => indexes.has(index)).map(({ label }) => label),
      ],
      status:
        inputs === null
          ? 'Skipped'
          : dropped.has(stepId)
            ? 'Rejected'
            : uncovered.has(index)
              ? 'Not in this vote'
              : undefined,
    };
  });
  return ranked(rows);
}

export function listRows(items: ApprovalSummary[], statusOf: (blockId: string) => string | undefined): Row[] {
  const isHighRiskRare = items.filter(({ riskTier }) => riskTier === 'high').length <= items.length / 2;
  return ranked(
    items.map((item) => ({
      key: item.approval.blockId,
      stepId: item.stepId,
      inputs: item.inputs,
      amountText: item.amountText,
      targets: targetsOf(item.inputs, item.definition),
      warnings: [...(isHighRiskRare && item.riskTier === 'high' ? ['High risk'] : []), ...warningsOf(item)],
      status: statusOf(item.approval.blockId),
    })),
  );
}

/** The warnings of every row of the given lists, by block ID. */
export const listWarnings = (lists: ApprovalSummary[][]) =>
  new Map(
    lists.flatMap((items) => listRows(items, () => undefined)).map(({ key, warnings }) => [key, warnings]),
  );

export function groupBy<T>(values: T[], keyOf: (value: T) => string | undefined): [T, ...T[]][] {
  const groups = new Map<string, [T, ...T[]]>();
  for (const value of values) {
    const key = keyOf(value);
    if (key === undefined) continue;
    const group = groups.get(key);
    if (group) group.push(value);
    else groups.set(key, [value]);
  }
  return [...groups.values()];
}

/** Adds warnings, and sorts their rows first. Decided rows still count, so that a decision moves no row. */
function ranked(rows: Row[]): Row[] {
  markOutliers(rows);
  const rank = ({ isOutlier, warnings }: Row) => {
    if (isOutlier) return 0;
    // After a batch was rejected and submitted again, nearly every row has this warning.
    if (warnings.some((label) => label !== REJECTED_WITH_OTHERS)) return 1;
    return warnings.length > 0 ? 2 : 3;
  };
  return rows.sort((a, b) => rank(a) - rank(b) || natural.compare(a.stepId, b.stepId));
}

function markOutliers(rows: Row[]) {
  const amounts = rows.flatMap((row) => {
    const amount = parseAmount(row.amountText ?? '');
    return amount ? { row, ...amount } : [];
  });
  for (const group of groupBy(amounts, ({ currency }) => currency)) {
    const median = group.sort((a, b) => Number(a.minor - b.minor))[(group.length - 1) >> 1];
    if (group.length * 5 <= amounts.length)
      for (const { row } of group) row.warnings.push('Unusual currency');
    if (!median || median.minor <= 0n || group.length < OUTLIER_SAMPLE_MIN) continue;
    for (const { row, minor } of group.filter(({ minor }) => minor >= median.minor * OUTLIER_FACTOR)) {
      row.isOutlier = true;
      row.warnings.unshift(`${minor / median.minor}× the median of ${localAmount(median.row.amountText)}`);
    }
  }
}

export const payeeOf = ({ targets }: Row) =>
  targets
    .filter(({ isRecipient }) => isRecipient)
    .map(({ text }) => text)
    .join(', ') || undefined;

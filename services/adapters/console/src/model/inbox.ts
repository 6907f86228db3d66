/** Arranges approvals as rows, and keeps the displayed ones in place when the list changes. */
import type { ApprovalSummary } from '../api/types';
import { evidenceLabels, warningsOf } from './approval';
import { itemCount, itemInputs, listId } from './batch';
import { plainText } from './call';
import { batchRows, groupBy, listRows } from './item-rows';

/** One approval, or the steps of one `forEach` list. */
export type Group = [ApprovalSummary, ...ApprovalSummary[]];

export const idOf = (item: ApprovalSummary) => item.approval.blockId;

/** Identifies a request in a URL. The call remains identifiable after the request has left the list. */
export const requestKey = (item: ApprovalSummary) => `${item.executionId}.${idOf(item)}.${item.stepId}`;

export function parseRequestKey(key: string) {
  const [, executionId, blockId, stepId] = /^([\w-]+)\.([\w-]+)\.(.+)$/.exec(key) ?? [];
  return executionId && blockId && stepId ? { executionId, blockId, stepId } : undefined;
}

/** The title of a request or a list, for labels and tooltips. */
export function titleText([first, ...rest]: ApprovalSummary[]): string {
  const title = first?.summary ? plainText(first.summary.title) : (first?.action ?? '');
  return rest.length > 0 ? `${title} and ${rest.length} more` : title;
}

/**
 * The warnings of a request or a list, including the number of flagged rows in its table. Only pending rows are
 * counted, but all rows determine what is unusual.
 */
export function warningSummary(group: Group, isPending: (blockId: string) => boolean = () => true): string[] {
  const [first] = group;
  const isList = group.length > 1;
  const rows = isList
    ? listRows(group, (id) => (isPending(id) ? undefined : 'Closed'))
    : batchRows(first, (first.approval.batch && !first.inputsAreCut && itemInputs(first.inputs)) || []);
  const flagged = rows.filter(({ status, warnings }) => !status && warnings.length > 0).length;
  return [
    ...(isList ? evidenceLabels(group.filter((item) => isPending(idOf(item)))) : warningsOf(first)),
    ...(flagged > 0 ? [`${itemCount(flagged)} with warnings`] : []),
    ...(first.commentCount ? ['Has comments'] : []),
  ];
}

export const listName = ({ stepId }: ApprovalSummary) => listId(stepId);

const groupKey = (item: ApprovalSummary) =>
  item.approval.batch || listName(item) === item.stepId
    ? idOf(item)
    : [item.executionId, listName(item), item.uses, item.action, item.impact?.onRejection].join(' ');

export const groupsOf = (items: ApprovalSummary[]): Group[] => groupBy(items, groupKey);

/**
 * Updates the displayed approvals, and appends new ones. A new step of a displayed list is withheld, because it would
 * change that list's rows and total.
 */
export function updateGroups(shown: Group[], latest: ApprovalSummary[]): Group[] {
  const byId = new Map(latest.map((item) => [idOf(item), item]));
  const pending = new Set(
    shown
      .flat()
      .filter((item) => byId.has(idOf(item)))
      .map(groupKey),
  );
  return [
    ...shown.map((group) => group.map((item) => byId.get(idOf(item)) ?? item) as Group),
    ...groupsOf(latest.filter((item) => !pending.has(groupKey(item)))),
  ];
}

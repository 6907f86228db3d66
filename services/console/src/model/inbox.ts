/** Arranges approvals as cards, and keeps the displayed ones in place when the list changes. */
import type { ApprovalSummary } from '../api/types';
import { groupBy } from './item-rows';

/** One approval, or the steps of one `forEach` list. */
export type Group = [ApprovalSummary, ...ApprovalSummary[]];

export const idOf = (item: ApprovalSummary) => item.approval.blockId;

export const listName = ({ stepId }: ApprovalSummary) => stepId.replace(/-\d+$/, '');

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

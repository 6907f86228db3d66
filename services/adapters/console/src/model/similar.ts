/** Labels for the similar requests that the server reports. The console compares no inputs itself. */

import type { ApprovalSummary, SimilarRejection, SimilarStep } from '../api/types';
import { isRow, listId, rowName } from './batch';

/** The label of a row whose match was rejected only as part of a batch or plan. */
export const REJECTED_WITH_OTHERS = 'In a rejected request';

interface Matches {
  alike?: SimilarStep[] | undefined;
  rejections?: SimilarRejection[] | undefined;
}

/** Names another call of an approval's own request. */
export function siblingName(item: ApprovalSummary, stepId: string): string {
  const isInTable =
    isRow(stepId) && listId(stepId) === (item.approval.batch ? item.stepId : listId(item.stepId));
  return isInTable ? rowName(stepId).toLowerCase() : 'another call in this request';
}

/** Returns the labels for one step or batch item of an approval. */
export function similarLabels(item: ApprovalSummary, { alike = [], rejections = [] }: Matches): string[] {
  const { executionId, definition } = item;
  const labels: string[] = [];
  if (rejections.some(({ withOthers }) => !withOthers)) labels.push('Rejected before');
  else if (rejections.length > 0) labels.push(REJECTED_WITH_OTHERS);
  const siblings = alike.filter((other) => other.executionId === executionId);
  if (siblings.length < alike.length) labels.push('Possible duplicate');
  // The server's order changes with every vote.
  const [sibling] = siblings.sort((a, b) => a.stepId.localeCompare(b.stepId));
  if (sibling) {
    const isPayment = !sibling.isSame && definition?.effect === 'money';
    labels.push(`Same ${isPayment ? 'payee and amount' : 'inputs'} as ${siblingName(item, sibling.stepId)}`);
  }
  return labels;
}

/** Returns the labels for the headline of an approval. A batch's table names the individual matches. */
export function headlineLabels(item: ApprovalSummary): string[] {
  if (!item.approval.batch) return similarLabels(item, item);
  return [
    ...similarLabels(item, { rejections: item.rejections }),
    ...(item.alike ? ['Possible duplicate'] : []),
  ];
}

/** Returns a function that finds the matches of a batch item. */
export function matchesByItem({ alike = [], rejections = [] }: ApprovalSummary): (stepId: string) => Matches {
  const steps = new Map(alike.map((one) => [one.item, [one]]));
  const rejected = new Map(rejections.map((one) => [one.item, [one]]));
  return (stepId) => ({ alike: steps.get(stepId), rejections: rejected.get(stepId) });
}

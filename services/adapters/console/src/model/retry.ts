/** Predicts what a retry repeats. The server rejects a retry that would repeat an unconfirmed effect. */
import type { StepSummary } from '../api/types';

/** Whether `execution.retry` can repeat this finished step with `from`. */
export const canRetryFrom = (step: StepSummary) =>
  !step.undoes && !step.itemOf && (step.continued === true || (step.status === 'completed' && !step.batch));

/** The completed steps with side effects that a retry from a step runs again, in plan order. */
export function repeatedEffects(steps: StepSummary[], from: string): StepSummary[] {
  const ordered = [...steps].sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
  const reached = new Set([from]);
  for (const { id, needs = [], after = [] } of ordered) {
    if ([...needs, ...after].some((one) => reached.has(one))) reached.add(id);
  }
  return ordered.filter((step) => reached.has(step.id) && step.status === 'completed' && !step.completedRead);
}

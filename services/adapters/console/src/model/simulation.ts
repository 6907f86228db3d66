/** What a simulation means for past calls. */
import type { CallSummary, ChangedVerdict, StepVerdict } from '../api/types';
import { sumMoney } from './money';

export interface ChangedCall {
  executionId: string;
  stepId: string;
  createdAt: string;
  call: CallSummary | undefined;
  was: StepVerdict;
  now: StepVerdict;
}

const flatten = (changed: ChangedVerdict[]) =>
  new Map(
    changed.flatMap(({ executionId, createdAt, steps }) =>
      Object.entries(steps).map(([stepId, { was, now, call }]): [string, ChangedCall] => [
        `${executionId} ${stepId}`,
        { executionId, stepId, createdAt, call, was, now },
      ]),
    ),
  );

const decisionText = ({ verdict, tier, approval, confirmation }: StepVerdict) =>
  JSON.stringify([verdict, tier, approval, confirmation]);

/**
 * Returns the calls that a candidate decides differently from the active policy. Both lists are differences from
 * the recorded verdicts, which earlier policies produced.
 */
export function changedCalls(candidate: ChangedVerdict[], active: ChangedVerdict[] = []): ChangedCall[] {
  const calls = flatten(candidate);
  for (const [key, known] of flatten(active)) {
    calls.set(key, { ...known, was: known.now, now: calls.get(key)?.now ?? known.was });
  }
  const changed = [...calls.values()].filter(({ was, now }) => decisionText(was) !== decisionText(now));
  // The amount of a batch is the total of its items.
  const batches = new Set(
    changed.map(({ executionId, call }) => call?.itemOf && `${executionId} ${call.itemOf}`),
  );
  return changed.filter(({ executionId, stepId }) => !batches.has(`${executionId} ${stepId}`));
}

const groupOf = (calls: ChangedCall[]) => ({
  calls,
  money: sumMoney(calls.flatMap(({ call }) => (call?.amount ? [call.amount] : []))),
});

export type CallGroup = ReturnType<typeof groupOf>;

export function impactOf(calls: ChangedCall[]) {
  const becoming = (verdict: StepVerdict['verdict']) =>
    calls.filter(({ was, now }) => now.verdict === verdict && was.verdict !== verdict);
  const automatic = becoming('autonomous');
  return {
    automatic: groupOf(automatic),
    /** The calls that would run automatically, although a person rejected them. */
    rejected: groupOf(automatic.filter(({ call }) => call?.outcome === 'rejected')),
    asked: groupOf(becoming('assist')),
    denied: groupOf(becoming('blocked')),
    /** The calls with the same decision, but another risk, other approvers or another need for a confirmation. */
    others: groupOf(calls.filter(({ was, now }) => was.verdict === now.verdict)),
  };
}

/** Batches: steps that run once for each item of a list. Each item is a step such as `pay-17`. */
import type { Json, JsonObject } from '../api/json';
import type { BatchProgress } from '../api/types';
import type { State, StepState } from './history';

/** Returns the inputs of each item from a batch's resolved inputs. A skipped item is `null`. */
export function itemInputs(inputs: Json | undefined): Json[] | undefined {
  const items = (inputs as JsonObject | null | undefined)?.items;
  return Array.isArray(items) ? items : undefined;
}

const ROW_INDEX = /-(\d+)$/;

export const isRow = (stepId: string) => ROW_INDEX.test(stepId);

/** The ID of the batch or list that a step is a row of, or else the step's own. */
export const listId = (stepId: string) => stepId.replace(ROW_INDEX, '');

/** Names an item, counting from 1. "Item 1" could be mistaken for the step `item-1`, which is the second. */
export function rowName(stepId: string): string {
  const index = ROW_INDEX.exec(stepId)?.[1];
  return index ? `Row ${Number(index) + 1}` : stepId;
}

export const newProgress = (items: number, skipped = 0): BatchProgress => ({
  items,
  skipped,
  completed: 0,
  compensated: 0,
  failed: 0,
  remaining: items - skipped,
  dropped: [],
});

export const itemCount = (count: number) => `${count.toLocaleString('en')} ${count === 1 ? 'item' : 'items'}`;

/** Describes the counts, such as "12 items: 1 failed, 9 completed, 2 remaining". */
export function describeProgress(batch: BatchProgress): string {
  const { failed, completed, compensated, skipped, remaining } = batch;
  const counts = { failed, completed, compensated, skipped, dropped: batch.dropped.length, remaining };
  const parts = Object.entries(counts)
    .filter(([, count]) => count > 0)
    .map(([name, count]) => `${count.toLocaleString('en')} ${name}`);
  return itemCount(batch.items) + (remaining === batch.items ? '' : `: ${parts.join(', ')}`);
}

/** A running batch does no work itself. Its items determine what the execution is waiting for. */
export const isRunningBatch = (step: StepState) => step.batch !== undefined && step.status === 'started';

export const findStep = (state: State, id: string) => state.steps.get(id) ?? state.finishedItems.get(id);

/** Returns the items and item compensations that failed, or that need a vote or a resolution. */
export const itemsNeedingAttention = (state: State, batchId: string) =>
  [...state.steps.values()]
    .filter(({ itemOf }) => itemOf === batchId)
    .filter((item) => item.block || item.status === 'failed' || item.hasUnknownOutcome)
    .sort((a, b) => a.id.localeCompare(b.id, 'en', { numeric: true }));

/** Returns the step that compensates `step`. For an item, it exists only once the rollback reaches it. */
export function compensationOf(state: State, { id, itemOf = id }: StepState): StepState | undefined {
  const planned = [...state.steps.values()].find(({ undoes }) => undoes === itemOf);
  return planned && findStep(state, planned.id + id.slice(itemOf.length));
}

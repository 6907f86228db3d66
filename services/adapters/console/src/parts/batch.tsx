/** The items of a batch in the step panel. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Json } from '../api/json';
import type { BatchProgress, CallSummary } from '../api/types';
import { stepLink } from '../model/approval';
import { describeProgress, findStep, itemInputs, itemsNeedingAttention, rowName } from '../model/batch';
import type { State, StepState } from '../model/history';
import { stepLabel } from '../model/labels';
import { StepName } from './call';
import { StatusBadge } from './status-icon';
import { UntrustedText } from './untrusted-text';

const PAGE = 20;

interface ListProps {
  stepId: string;
  batch: BatchProgress;
  inputs: (Json | undefined)[] | undefined;
  showInputs: (inputs: Json) => ComponentChildren;
  /** Renders the status or action of an item that was neither skipped nor dropped. */
  children: (itemId: string, index: number) => ComponentChildren;
}

/** All items in list order, one page at a time. */
function ItemList({ stepId, batch, inputs, showInputs, children }: ListProps) {
  const [requested, setPage] = useState(0);
  if (batch.items === 0) return null;
  const pages = Math.ceil(batch.items / PAGE);
  const page = Math.min(requested, pages - 1);
  const length = Math.min(PAGE, batch.items - page * PAGE);
  return (
    <>
      <ol class="batch-items" aria-label="Items">
        {Array.from({ length }, (_, row) => {
          const index = page * PAGE + row;
          const id = `${stepId}-${index}`;
          const value = inputs?.[index];
          const dropped = batch.dropped.find((one) => one.stepId === id);
          return (
            <li key={id} class={dropped && 'dropped'}>
              <b>{rowName(id)}</b>
              {value === null ? <span class="quiet">Skipped</span> : !dropped && children(id, index)}
              {dropped && (
                <span>
                  Dropped by {dropped.by}
                  {dropped.reason && <UntrustedText text={`: ${dropped.reason}`} />}
                </span>
              )}
              {value && showInputs(value)}
            </li>
          );
        })}
      </ol>
      {pages > 1 && (
        <p class="batch-pages">
          <button type="button" disabled={page === 0} onClick={() => setPage(page - 1)}>
            Previous
          </button>
          <select
            aria-label="Page"
            value={page}
            onChange={(event) => setPage(Number(event.currentTarget.value))}
          >
            {Array.from({ length: pages }, (_, index) => (
              <option key={index} value={index}>{`Page ${index + 1} of ${pages}`}</option>
            ))}
          </select>
          <button type="button" disabled={page === pages - 1} onClick={() => setPage(page + 1)}>
            Next
          </button>
        </p>
      )}
    </>
  );
}

interface StatusProps {
  id: string;
  state: State;
  step: StepState;
}

/** The counts of a batch, and the status of each item with a link to its details. */
export function BatchStatus({ id, state, step, showInputs }: StatusProps & Pick<ListProps, 'showInputs'>) {
  if (!step.batch) return null;
  const currentInputs = (listed: Json, index: number) => {
    const item = findStep(state, `${step.id}-${index}`);
    return item?.corrected ? item.inputs : listed;
  };
  return (
    <>
      <h3>Batch of {describeProgress(step.batch)}</h3>
      <ItemList
        stepId={step.id}
        batch={step.batch}
        showInputs={showInputs}
        inputs={step.areInputsKnown ? itemInputs(step.inputs)?.map(currentInputs) : undefined}
      >
        {(itemId) => {
          const item = findStep(state, itemId);
          return (
            item && (
              <a href={stepLink(id, itemId)}>
                <StatusBadge {...stepLabel(item)} />
                {item.corrected && ` Corrected by ${item.corrected.by}`}
              </a>
            )
          );
        }}
      </ItemList>
    </>
  );
}

export function ItemsNeedingAttention({ id, state, step, calls }: StatusProps & { calls: CallSummary[] }) {
  const items = itemsNeedingAttention(state, step.id);
  if (items.length === 0) return null;
  return (
    <>
      <h3>Items that need attention</h3>
      <ul class="batch-items">
        {items.map((item) => (
          <li key={item.id}>
            <a href={stepLink(id, item.id)}>
              <StepName id={item.id} calls={calls} />
            </a>
            <StatusBadge {...stepLabel(item)} />
          </li>
        ))}
      </ul>
    </>
  );
}

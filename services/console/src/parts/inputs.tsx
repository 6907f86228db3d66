import { useState } from 'preact/hooks';
import { errorMessage, get } from '../api/client';
import type { Json } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { Value } from './value';

/** Returns the untruncated inputs of an approval. Fails if the approval has been replaced or closed. */
export async function fullInputs(item: ApprovalSummary): Promise<Json> {
  if (!item.inputsAreCut && item.inputs !== undefined) return item.inputs;
  const { execution, values } = await get<'execution.get'>(`/v1/executions/${item.executionId}`, {
    includePayloads: true,
  });
  const step = execution.steps?.find(({ id }) => id === item.stepId);
  const inputs = values?.find(({ stepId }) => stepId === item.stepId)?.inputs;
  if (step?.approval?.blockId !== item.approval.blockId || inputs === undefined) {
    throw new Error('These inputs are no longer waiting for approval. Reload the page.');
  }
  return inputs;
}

/** Loads the untruncated inputs of an approval on request. */
export function useFullInputs(item: ApprovalSummary) {
  const [full, setFull] = useState<Json>();
  const [error, setError] = useState('');
  const load = () => {
    setError('');
    fullInputs(item).then(setFull, (failure) => setError(errorMessage(failure)));
  };
  return { full, error, load };
}

/** The inputs that a vote applies to. */
export function Inputs({ item }: { item: ApprovalSummary }) {
  const { full, error, load } = useFullInputs(item);
  if (item.inputs === undefined) return <p class="quiet">You do not have permission to view the inputs.</p>;
  return (
    <>
      <Value value={full ?? item.inputs} />
      {item.inputsAreCut && full === undefined && (
        <p class="cut">
          Long values and lists are truncated.{' '}
          <button type="button" class="more" onClick={load}>
            {error ? 'Retry' : 'Show full inputs'}
          </button>
          {error && <span role="alert"> {error}</span>}
        </p>
      )}
    </>
  );
}

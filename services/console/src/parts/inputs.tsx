import { useState } from 'preact/hooks';
import { errorMessage, get } from '../api/client';
import type { Json } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { Value } from './value';

/** Returns the untruncated inputs of an approval. Fails if the approval has been replaced or closed. */
export async function fullInputs(item: ApprovalSummary, revealSecrets: boolean): Promise<Json> {
  const needsRequest = item.inputsAreCut || (revealSecrets && item.inputsAreMasked);
  if (!needsRequest && item.inputs !== undefined) return item.inputs;
  const { execution, values } = await get<'execution.get'>(`/v1/executions/${item.executionId}`, {
    includePayloads: true,
    revealSecrets: revealSecrets && item.inputsAreMasked === true,
  });
  const step = execution.steps?.find(({ id }) => id === item.stepId);
  const inputs = values?.find(({ stepId }) => stepId === item.stepId)?.inputs;
  if (step?.approval?.blockId !== item.approval.blockId || inputs === undefined) {
    throw new Error('These inputs are no longer waiting for approval. Reload the page.');
  }
  return inputs;
}

/** Loads the untruncated inputs of an approval on request, with or without their secrets. */
export function useFullInputs(item: ApprovalSummary) {
  const [loaded, setLoaded] = useState<{ blockId: string; inputs: Json; isRevealed: boolean }>();
  const [error, setError] = useState('');
  const { blockId } = item.approval;
  const setRevealed = (isRevealed: boolean) => {
    setError('');
    fullInputs(item, isRevealed).then(
      (inputs) => setLoaded({ blockId, inputs, isRevealed }),
      (failure) => setError(errorMessage(failure)),
    );
  };
  const current = loaded?.blockId === blockId ? loaded : undefined;
  return {
    full: current?.inputs,
    isRevealed: current?.isRevealed ?? false,
    error,
    load: () => setRevealed(false),
    setRevealed,
  };
}

/** Warns that inputs are masked, and reveals them on request. */
export function RevealSecrets({ isRevealed, setRevealed, error }: ReturnType<typeof useFullInputs>) {
  return (
    <p class="cut">
      {isRevealed
        ? 'The access log records that you revealed these secrets.'
        : 'A vote also covers the masked values.'}{' '}
      <button type="button" class="more" onClick={() => setRevealed(!isRevealed)}>
        {isRevealed ? 'Hide secrets' : 'Reveal secrets'}
      </button>
      {error && <span role="alert"> {error}</span>}
    </p>
  );
}

/** The inputs that a vote applies to. */
export function Inputs({ item }: { item: ApprovalSummary }) {
  const loader = useFullInputs(item);
  const { full, error, load } = loader;
  if (item.inputs === undefined) return <p class="quiet">You do not have permission to view the inputs.</p>;
  return (
    <>
      <Value value={full ?? item.inputs} />
      {item.inputsAreMasked && <RevealSecrets {...loader} />}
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

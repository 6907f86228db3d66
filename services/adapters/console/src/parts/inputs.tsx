import { useEffect, useState } from 'preact/hooks';
import { get } from '../api/client';
import type { Json } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { listedChanges } from '../model/approval';
import { Store, useStore } from '../store';
import { InputView } from './input-view';
import { Skeleton } from './load';
import { RevealControl } from './reveal-control';
import { Message } from './untrusted-text';
import { useSubmit } from './use-submit';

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

/** Untruncated inputs by block ID, shared by a card and its voting controls. Secrets remain masked. */
const loadedInputs = new Store<ReadonlyMap<string, Json>>(new Map());

export const forgetInputs = () => loadedInputs.set(new Map());

/** Returns a function that replaces an approval's truncated inputs, once they have been loaded. */
export function useLoadedInputs(): (item: ApprovalSummary) => ApprovalSummary {
  const loaded = useStore(loadedInputs);
  return (item) => {
    const inputs = isTruncated(item) ? loaded.get(item.approval.blockId) : undefined;
    return inputs === undefined ? item : { ...item, inputs, inputsAreCut: false };
  };
}

export const isTruncated = (item: ApprovalSummary) => item.inputsAreCut === true && item.inputs !== undefined;

/** Loads truncated inputs in full, on request or automatically. */
export function LoadInputs({ items, isAutomatic }: { items: ApprovalSummary[]; isAutomatic?: boolean }) {
  const truncated = items.filter(isTruncated);
  const { submit, isBusy, failure } = useSubmit(async () => {
    for (const item of truncated) {
      const inputs = await fullInputs(item, false);
      loadedInputs.set(new Map(loadedInputs.value).set(item.approval.blockId, inputs));
    }
  });
  useEffect(() => {
    if (isAutomatic) submit();
  }, []);
  if (truncated.length === 0) return null;
  if (isAutomatic && !failure) return <Skeleton rows={10} />;
  return (
    <p class="notice">
      Some inputs are truncated. Review them in full before you approve.
      <button type="button" class="more" disabled={isBusy} onClick={submit}>
        Show full inputs
      </button>
      {failure && <span role="alert">{failure}</span>}
    </p>
  );
}

/** Returns the inputs to display, and a control that reveals their secrets if any are masked. */
export function useSecrets(item: ApprovalSummary) {
  const [revealed, setRevealed] = useState<Json>();
  const { submit, failure } = useSubmit(async () =>
    setRevealed(revealed ? undefined : await fullInputs(item, true)),
  );
  const control = item.inputsAreMasked && (
    <RevealControl
      isRevealed={revealed !== undefined}
      whileMasked="A vote also covers the masked values."
      toggle={submit}
      failure={failure}
    />
  );
  return { inputs: revealed ?? item.inputs, control };
}

/** The inputs that a vote applies to. */
export function Inputs({ item }: { item: ApprovalSummary }) {
  const { inputs, control } = useSecrets(item);
  if (inputs === undefined) return <p class="quiet">You do not have permission to view the inputs.</p>;
  const changes = listedChanges({ ...item, inputs });
  return (
    <>
      {changes ? (
        <ul class="change-list" aria-label="Changes">
          {changes.map((change, index) => (
            <li key={index}>
              <Message text={change} />
            </li>
          ))}
        </ul>
      ) : (
        <InputView inputs={inputs} definition={item.definition} />
      )}
      {control}
      <LoadInputs items={[item]} />
    </>
  );
}

import { useState } from 'preact/hooks';
import { actionOfStep } from '../api/catalog';
import { post } from '../api/client';
import { type Json, stringifyJson } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { RequestTitle } from './approval-summary';
import { Dialog, FormFooter } from './dialog';
import { reportTo, SchemaForm, useSchemaForm } from './form/schema-form';
import { TextField } from './form/text-field';
import { fullInputs } from './inputs';
import { useSubmit } from './use-submit';

interface Props {
  item: ApprovalSummary;
  refresh: () => void;
}

/** The approval as it was when the editor opened. The server rejects the correction if it has been replaced since. */
interface Snapshot {
  item: ApprovalSummary;
  inputs: Json;
  schema: Json | undefined;
}

/** Replaces the inputs of a step that waits for approval. Policy then evaluates the step again. */
export function Correct({ item, refresh }: Props) {
  const [snapshot, setSnapshot] = useState<Snapshot>();
  const { submit: open, failure } = useSubmit(async () => {
    const [inputs, action] = await Promise.all([fullInputs(item, true), actionOfStep(item)]);
    setSnapshot({ item, inputs, schema: item.definition?.inputSchema ?? action?.input });
  });
  return (
    <>
      <button type="button" onClick={open}>
        {item.inputsAreMasked ? 'Reveal and correct inputs…' : 'Correct inputs…'}
      </button>
      {failure && <p role="alert">{failure}</p>}
      {snapshot && <Editor {...snapshot} refresh={refresh} close={() => setSnapshot(undefined)} />}
    </>
  );
}

function Editor({ item, inputs, schema, refresh, close }: Props & Snapshot & { close: () => void }) {
  const {
    executionId,
    stepId,
    approval: { blockId },
  } = item;
  const form = useSchemaForm(schema, inputs, '', item.definition?.moneyInputs);
  const [reason, setReason] = useState('');
  const { submit, isBusy, failure } = useSubmit(async () => {
    const value = form.read();
    if (value === undefined) return;
    if (stringifyJson(value) === stringifyJson(inputs)) throw new Error('Change at least one input.');
    const body = { executionId, stepId, blockId, inputs: value, reason: reason.trim() };
    await post('/v1/execution.correct', body).catch(reportTo(form, `/inputs/${stepId}`));
    refresh();
    close();
  });
  return (
    <Dialog title="Correct the inputs" close={close}>
      <form onSubmit={submit}>
        <p>
          <b>
            <RequestTitle item={item} />
          </b>
        </p>
        <p class="quiet">
          Policy evaluates the corrected inputs again, and existing votes are discarded. You cannot approve
          inputs that you changed: another approver must review them.
        </p>
        <SchemaForm form={form} label="Inputs" />
        <TextField label="Reason for the correction" value={reason} change={setReason} required />
        <FormFooter close={close} failure={failure} isDisabled={isBusy || !reason.trim()}>
          Submit changes
        </FormFooter>
      </form>
    </Dialog>
  );
}

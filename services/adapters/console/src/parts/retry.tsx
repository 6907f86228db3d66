import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { actionOfStep } from '../api/catalog';
import { ApiError, get, may, me, post } from '../api/client';
import { type Json, stringifyJson } from '../api/json';
import type { ActionSummary, CallSummary, ExecutionRecord, StepSummary } from '../api/types';
import { MASK } from '../model/form-values';
import { retriedWith, retryResumesPlan } from '../model/record';
import { canRetryFrom, repeatedEffects } from '../model/retry';
import { DialogSubject, RequestTitle, StepName, StepNames } from './call';
import { Dialog, FormFooter } from './dialog';
import { reportTo, SchemaForm, useSchemaForm } from './form/schema-form';
import { TextField } from './form/text-field';
import { useSubmit } from './use-submit';

interface Props {
  record: ExecutionRecord;
  calls: CallSummary[];
  /** The step to retry from. Without one, the execution resumes at its failed steps. */
  step?: StepSummary;
  refresh: () => void;
}

/** Whether a retry can start at this step, which also lets the user change its inputs. */
export const canRetryAt = (step: StepSummary) =>
  canRetryFrom(step) || (step.status === 'failed' && !step.undoes && !step.mayHaveBeenDone);

export function RetryFromStep(props: Required<Props>) {
  const { record, step } = props;
  const [isOpen, setOpen] = useState(false);
  if (!may('execution.retry') || record.status !== 'failed' || !retryResumesPlan(record) || !canRetryAt(step))
    return null;
  return (
    <div class="panel-action">
      <button type="button" onClick={() => setOpen(true)}>
        Retry from this call…
      </button>
      {isOpen && <RetryDialog {...props} close={() => setOpen(false)} />}
    </div>
  );
}

/** Step IDs cannot contain spaces. */
const COLLECTED = 'collected failure';
const OTHERS = 'other failures';

const toggled = (ids: string[], id: string) =>
  ids.includes(id) ? ids.filter((one) => one !== id) : [...ids, id];

interface DialogProps extends Props {
  /** Names the request if there is no `step`. */
  summary?: CallSummary;
  close: () => void;
}

export function RetryDialog({ refresh, close, ...props }: DialogProps) {
  // The confirmations apply to the run that was displayed when the dialog opened.
  const [{ record, calls, summary, step }] = useState(props);
  const [reason, setReason] = useState('');
  const [confirmed, setConfirmed] = useState<string[]>([]);
  // Only the server knows whether a step with an unknown outcome is safe to repeat.
  const [unsafe, setUnsafe] = useState<string[]>([]);
  const [original, setOriginal] = useState<{ inputs: Json; action: ActionSummary | undefined }>();
  const [dropped, setDropped] = useState<string[]>([]);
  const isDropped = step !== undefined && dropped.includes(step.id);
  const [isMasked, setMasked] = useState(false);
  const form = useSchemaForm(original?.action?.input, original?.inputs, '', original?.action?.moneyInputs);
  const from = step && canRetryFrom(step) ? step.id : undefined;

  const warnings = new Map<string, ComponentChildren>();
  if (record.collectedAt) {
    warnings.set(
      COLLECTED,
      'Retry although the caller has received this failure, and may already have repeated the request.',
    );
  }
  const failed = step && !step.batch && !from ? retriedWith(record, step) : [];
  const items = (record.steps ?? [])
    .filter(({ id, itemOf }) => itemOf && failed.includes(id))
    .map(({ id }) => id);
  const others = failed.filter((id) => !dropped.includes(id));
  if (others.length > 0) {
    warnings.set(
      OTHERS,
      <>
        Also retry <StepNames ids={others} calls={calls} />. No other request has done that work since.
      </>,
    );
  }
  for (const { id } of from ? repeatedEffects(record.steps ?? [], from) : []) {
    warnings.set(
      id,
      <>
        Repeat <StepName id={id} calls={calls} />. It is done, so its effect will happen again.
      </>,
    );
  }
  for (const id of unsafe)
    warnings.set(
      id,
      <>
        Repeat <StepName id={id} calls={calls} />. Its outcome is unknown, so its effect may happen twice.
      </>,
    );

  const edit = useSubmit(async () => {
    if (!step) return;
    const query = { includePayloads: true, revealSecrets: isMasked };
    const [{ values }, action] = await Promise.all([
      get<'execution.get'>(`/v1/executions/${record.executionId}`, query),
      actionOfStep(step),
    ]);
    const inputs = values?.find(({ stepId }) => stepId === step.id)?.inputs;
    if (inputs === undefined) throw new Error('The inputs of this step are not available.');
    if (!isMasked && stringifyJson(inputs).includes(MASK)) setMasked(true);
    else setOriginal({ inputs, action });
  });

  const { submit, isBusy, failure } = useSubmit(async () => {
    const inputs = original && form.read();
    if (original && inputs === undefined) return;
    // Unchanged inputs are omitted, because a correction discards the step's approval and bindings.
    const isChanged =
      step && inputs !== undefined && stringifyJson(inputs) !== stringifyJson(original?.inputs);
    const confirm = confirmed.filter((id) => id !== COLLECTED && id !== OTHERS);
    try {
      await post('/v1/execution.retry', {
        runId: record.runId ?? `${record.executionId}:1`,
        retriedBy: me.value?.id,
        from,
        drop: dropped.length > 0 ? dropped : undefined,
        reason: reason.trim() || undefined,
        confirm: confirm.length > 0 ? confirm : undefined,
        inputs: isChanged ? { [step.id]: inputs } : undefined,
      });
    } catch (error) {
      const needsConfirmation = error instanceof ApiError && error.code === 'MAY_HAVE_BEEN_DONE';
      if (needsConfirmation && unsafe.length === 0 && record.mayHaveBeenDone?.length)
        return setUnsafe(record.mayHaveBeenDone);
      reportTo(form, `/inputs/${step?.id}`)(error);
    }
    refresh();
    close();
  });

  const toggle = (id: string) => setConfirmed(toggled(confirmed, id));
  const toggleDropped = (id: string) => {
    setDropped(toggled(dropped, id));
    setConfirmed(confirmed.filter((one) => one !== OTHERS));
  };
  return (
    <Dialog title={step && calls.length > 1 ? 'Retry from this call?' : 'Retry this request?'} close={close}>
      <form onSubmit={submit}>
        <DialogSubject>
          {step ? <StepName id={step.id} calls={calls} /> : summary && <RequestTitle summary={summary} />}
        </DialogSubject>
        <p>
          {from
            ? 'This call runs again, and so does every finished call that depends on it. The request then continues.'
            : 'Every failed call is sent again in full, so check that its tool did not do part of the work. Calls that are done are not repeated.'}
        </p>
        {unsafe.length === 0 && record.mayHaveBeenDone && (
          <p class="note">
            The outcome of <StepNames ids={record.mayHaveBeenDone} calls={calls} /> is unknown. Check the
            target system before you retry.
          </p>
        )}
        {original && <SchemaForm form={form} label="Inputs" />}
        {original && <p>If you change the inputs, you cannot approve them yourself.</p>}
        {!original && step?.itemOf && step.status === 'failed' && (
          <label class="check">
            <input type="checkbox" checked={isDropped} onChange={() => toggleDropped(step.id)} />
            Drop this item permanently, and continue without it
          </label>
        )}
        {items.map((id) => (
          <label class="check" key={id}>
            <input type="checkbox" checked={dropped.includes(id)} onChange={() => toggleDropped(id)} />
            <span>
              Drop <StepName id={id} calls={calls} />, which also failed
            </span>
          </label>
        ))}
        {!original &&
          !isDropped &&
          step &&
          !step.batch &&
          (may('trace.payloads') || record.actor?.id === me.value?.id) && (
            <div class="panel-action">
              <button type="button" onClick={edit.submit}>
                {isMasked ? 'Reveal secrets and change inputs' : 'Change inputs'}
              </button>
              {isMasked && (
                <p role="status">The inputs contain secrets. The access log records that you reveal them.</p>
              )}
            </div>
          )}
        {warnings.size > 0 && (
          <div class="note" role="alert">
            <b>Check the target system before you repeat an effect.</b> Earlier effects are not reversed. A
            call that failed without an effect can run under its earlier approval.
            {[...warnings].map(([id, warning]) => (
              <label key={id} class="check">
                <input type="checkbox" checked={confirmed.includes(id)} onChange={() => toggle(id)} />
                <span>{warning}</span>
              </label>
            ))}
          </div>
        )}
        <TextField label="Reason (optional)" value={reason} change={setReason} maxLength={500} />
        <FormFooter
          close={close}
          failure={failure || edit.failure}
          isDisabled={isBusy || confirmed.length < warnings.size}
        >
          Retry request
        </FormFooter>
      </form>
    </Dialog>
  );
}

import { useState } from 'preact/hooks';
import { ApiError, errorMessage, may } from '../api/client';
import type { CallSummary, ExecutionRecord } from '../api/types';
import { perform } from '../model/bulk-actions';
import { callLink } from '../model/call';
import { DialogSubject, StepName } from './call';
import { Dialog, FormFooter } from './dialog';

interface Props {
  record: ExecutionRecord;
  calls: CallSummary[];
  refresh: () => void;
}

/** The compensation steps that a failed execution did not finish, each with a button that retries it. */
export function UnfinishedCompensations({ record, calls, refresh }: Props) {
  const [selected, select] = useState<string>();
  const steps = record.unfinishedCompensations ?? [];
  if (steps.length === 0) return null;
  return (
    <section class="note compensations" aria-label="Unfinished compensations">
      <b>Unfinished compensations</b>
      <ul>
        {steps.map((stepId) => (
          <li key={stepId}>
            <a href={callLink(record.executionId, stepId)}>
              <StepName id={stepId} calls={calls} />
            </a>
            {may('execution.retry') && record.mayRetry !== false && (
              <button type="button" onClick={() => select(stepId)}>
                Retry compensation
              </button>
            )}
          </li>
        ))}
      </ul>
      {selected && (
        <RetryDialog {...{ record, calls, refresh }} stepId={selected} close={() => select(undefined)} />
      )}
    </section>
  );
}

function RetryDialog({
  record,
  calls,
  stepId,
  refresh,
  close,
}: Props & { stepId: string; close: () => void }) {
  const [reason, setReason] = useState('');
  const [error, setError] = useState('');
  const [needsConfirmation, setNeedsConfirmation] = useState(false);
  const [isConfirmed, setConfirmed] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    try {
      await perform('retry', record.executionId, reason, isConfirmed ? [stepId] : [], stepId);
      refresh();
      close();
    } catch (failure) {
      if (failure instanceof ApiError && failure.code === 'MAY_HAVE_BEEN_DONE') setNeedsConfirmation(true);
      setError(errorMessage(failure));
      setBusy(false);
    }
  };
  return (
    <Dialog title="Retry this compensation?" close={close}>
      <form onSubmit={submit}>
        <DialogSubject>
          <StepName id={stepId} calls={calls} />
        </DialogSubject>
        <p>
          The compensation step runs again. The plan does not resume. If the effect was already reversed
          manually, resolve the step as done instead.
        </p>
        <label class="field">
          Reason (optional)
          <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
        </label>
        {needsConfirmation && (
          <label class="check">
            <input type="checkbox" checked={isConfirmed} onChange={() => setConfirmed(!isConfirmed)} />
            Run it again, although its effect may happen twice
          </label>
        )}
        <FormFooter close={close} failure={error} isDisabled={isBusy || (needsConfirmation && !isConfirmed)}>
          Retry compensation
        </FormFooter>
      </form>
    </Dialog>
  );
}

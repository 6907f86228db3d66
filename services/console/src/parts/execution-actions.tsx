import { useState } from 'preact/hooks';
import { ApiError, errorMessage, mayOwn, post } from '../api/client';
import type { ExecutionRecord } from '../api/types';
import { appliesTo, type BulkAction, perform } from '../model/bulk-actions';
import type { State } from '../model/history';
import { retryResumesPlan } from '../model/record';
import { Dialog, FormFooter } from './dialog';

interface Props {
  id: string;
  state: State;
  refresh: () => void;
}

const LABELS: Record<BulkAction, [string, string]> = {
  pause: ['Pause', 'No steps start until the execution is resumed. Votes are still accepted.'],
  resume: ['Resume', 'The execution continues where it left off.'],
  retry: ['Retry', 'The execution resumes at the failed step. Completed steps are not repeated.'],
  cancel: ['Cancel', 'No new steps start. Running steps are allowed to finish.'],
};
const GRANTS: Record<BulkAction, string> = {
  pause: 'execution.pause',
  resume: 'execution.pause',
  retry: 'execution.retry',
  cancel: 'execution.cancel',
};

/** The actions that the user can take on an execution in its current state. */
export function ExecutionActions({
  id,
  state,
  record,
  refresh,
}: Props & { record: ExecutionRecord | undefined }) {
  const [action, setAction] = useState<BulkAction>();
  const [failure, setFailure] = useState('');
  const current = { status: state.status, errorCode: state.failure?.code };
  // `UnfinishedCompensations` offers the retries that continue a rollback.
  const canResume = !record || retryResumesPlan(record);
  const offered = (Object.keys(LABELS) as BulkAction[]).filter(
    (one) => mayOwn(GRANTS[one]) && appliesTo(one, current) && (one !== 'retry' || canResume),
  );
  const isStartable = state.status === 'verified' && state.start === 'manual' && !state.runId;
  const start = async () => {
    setFailure('');
    await post(`/v1/executions/${id}/start`, { planId: state.planId }).catch((error) =>
      setFailure(errorMessage(error)),
    );
    refresh();
  };
  return (
    <span class="execution-actions">
      {failure && <em role="alert">{failure}</em>}
      {isStartable && mayOwn('execution.start') && (
        <button type="button" class="main" onClick={start}>
          Start execution
        </button>
      )}
      {offered.map((one) => (
        <button key={one} type="button" onClick={() => setAction(one)}>
          {LABELS[one][0]}
        </button>
      ))}
      {action && (
        <ConfirmDialog
          id={id}
          action={action}
          state={state}
          close={() => setAction(undefined)}
          refresh={refresh}
        />
      )}
    </span>
  );
}

function ConfirmDialog({
  id,
  action,
  state,
  close,
  refresh,
}: Props & { action: BulkAction; close: () => void }) {
  const [reason, setReason] = useState('');
  const [failure, setFailure] = useState<{ message: string; needsConfirmation: boolean }>();
  const [isConfirmed, setConfirmed] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const [verb, description] = LABELS[action];
  const run = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    const unknownSteps = [...state.steps.values()]
      .filter((step) => step.hasUnknownOutcome)
      .map((step) => step.id);
    try {
      await perform(action, id, reason, isConfirmed ? unknownSteps : []);
      refresh();
      close();
    } catch (error) {
      const needsConfirmation = error instanceof ApiError && error.code === 'MAY_HAVE_BEEN_DONE';
      setFailure({ message: errorMessage(error), needsConfirmation });
      setBusy(false);
    }
  };
  return (
    <Dialog title={`${verb} this execution?`} close={close}>
      <form onSubmit={run}>
        <p>{description}</p>
        {action !== 'resume' && (
          <label class="field">
            Reason (optional)
            <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
          </label>
        )}
        {failure && (
          <p class="note note-failed" role="alert">
            {failure.message}
          </p>
        )}
        {failure?.needsConfirmation && (
          <label class="check">
            <input type="checkbox" checked={isConfirmed} onChange={() => setConfirmed(!isConfirmed)} />I have
            checked the outcome and want to retry anyway
          </label>
        )}
        <FormFooter
          close={close}
          isDisabled={isBusy || (failure?.needsConfirmation === true && !isConfirmed)}
        >
          {verb} execution
        </FormFooter>
      </form>
    </Dialog>
  );
}

import { useState } from 'preact/hooks';
import { mayFor, post } from '../api/client';
import type { ExecutionRecord } from '../api/types';
import { appliesTo, type BulkAction, perform } from '../model/bulk-actions';
import type { State } from '../model/history';
import { retryResumesPlan } from '../model/record';
import { Dialog, FormFooter } from './dialog';
import { TextField } from './form/text-field';
import { RetryDialog } from './retry';
import { useSubmit } from './use-submit';

interface Props {
  id: string;
  state: State;
  refresh: () => void;
}

const LABELS: Record<BulkAction, string> = {
  pause: 'Pause',
  resume: 'Resume',
  retry: 'Retry',
  cancel: 'Cancel',
};
const CONSEQUENCES = {
  pause: 'No steps start until the execution is resumed. Votes are still accepted.',
  resume: 'The execution continues where it left off.',
  cancel: 'No new steps start. Running steps are allowed to finish.',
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
  const close = () => setAction(undefined);
  const current = { status: state.status, errorCode: state.failure?.code };
  // `UnfinishedCompensations` offers the retries that continue a rollback.
  const canResume = record && retryResumesPlan(record);
  const offered = (Object.keys(LABELS) as BulkAction[]).filter(
    (one) => mayFor(GRANTS[one], record?.actor) && appliesTo(one, current) && (one !== 'retry' || canResume),
  );
  const isStartable = state.status === 'verified' && state.start === 'manual' && !state.runId;
  const { submit: start, failure } = useSubmit(() =>
    post(`/v1/executions/${id}/start`, { planId: state.planId }).finally(refresh),
  );
  return (
    <span class="execution-actions">
      {failure && <em role="alert">{failure}</em>}
      {isStartable && mayFor('execution.start', record?.actor) && (
        <button type="button" class="main" onClick={start}>
          Start execution
        </button>
      )}
      {offered.map((one) => (
        <button key={one} type="button" onClick={() => setAction(one)}>
          {LABELS[one]}
        </button>
      ))}
      {action === 'retry' && record && <RetryDialog {...{ record, close, refresh }} />}
      {action && action !== 'retry' && <ConfirmDialog {...{ id, action, close, refresh }} />}
    </span>
  );
}

function ConfirmDialog({
  id,
  action,
  close,
  refresh,
}: Omit<Props, 'state'> & { action: keyof typeof CONSEQUENCES; close: () => void }) {
  const [reason, setReason] = useState('');
  const { submit, isBusy, failure } = useSubmit(async () => {
    await perform(action, id, reason);
    refresh();
    close();
  });
  return (
    <Dialog title={`${LABELS[action]} this execution?`} close={close}>
      <form onSubmit={submit}>
        <p>{CONSEQUENCES[action]}</p>
        {action !== 'resume' && (
          <TextField label="Reason (optional)" value={reason} change={setReason} maxLength={500} />
        )}
        <FormFooter close={close} failure={failure} isDisabled={isBusy}>
          {LABELS[action]} execution
        </FormFooter>
      </form>
    </Dialog>
  );
}

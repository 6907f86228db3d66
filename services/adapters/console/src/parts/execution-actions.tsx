import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { may, mayFor, post } from '../api/client';
import type { CallSummary, ExecutionRecord, StepSummary } from '../api/types';
import { ACTIONS, appliesTo, type BulkAction, perform } from '../model/bulk-actions';
import { retryResumesPlan } from '../model/record';
import { DialogSubject, RequestTitle } from './call';
import { Dialog, FormFooter } from './dialog';
import { TextField } from './form/text-field';
import { canResolve, ResolveDialog } from './resolve';
import { canRetryAt, RetryDialog } from './retry';
import { SignalDialog } from './signal';
import { useSubmit } from './use-submit';

interface Props {
  record: ExecutionRecord;
  summary: CallSummary;
  calls: CallSummary[];
  /** The selected step. */
  stepId: string | undefined;
  /** The action that the server recommends. It is offered first. */
  next: NonNullable<CallSummary['next']>['action'] | undefined;
  refresh: () => void;
  children: ComponentChildren;
}

/** An open dialog keeps its step, even if the page selects another one. */
type Opened =
  { action: BulkAction } | { action: 'resolve'; step: StepSummary } | { action: 'signal'; name: string };

const GRANTS: Record<BulkAction, string> = {
  retry: 'execution.retry',
  resume: 'execution.pause',
  pause: 'execution.pause',
  cancel: 'execution.cancel',
};

/** The actions that the user can take on an execution in its current state. */
export function ExecutionActions({ record, summary, calls, stepId, next, refresh, children }: Props) {
  const [opened, open] = useState<Opened>();
  const close = () => open(undefined);
  const { executionId, actor, steps = [] } = record;
  const step = steps.find(({ id }) => id === stepId);
  // A batch is resolved item by item.
  const unresolved = steps.find((one) => one.itemOf === stepId && one.mayHaveBeenDone) ?? step;

  const offers: (Opened & { label: string })[] = [];
  if (unresolved && may('execution.resolve') && canResolve(record, unresolved)) {
    offers.push({ action: 'resolve', step: unresolved, label: 'Resolve…' });
  }
  if (step?.awaitedSignal && mayFor('execution.signal', actor)) {
    offers.push({ action: 'signal', name: step.awaitedSignal, label: 'Send signal…' });
  }
  for (const action of Object.keys(GRANTS) as BulkAction[]) {
    const applies = appliesTo(action, { status: record.status, errorCode: record.failure?.code });
    // `UnfinishedCompensations` offers the retries that continue a rollback.
    if (!applies || (action === 'retry' && !retryResumesPlan(record))) continue;
    if (mayFor(GRANTS[action], actor)) offers.push({ action, label: ACTIONS[action].verb });
  }
  offers.sort((a, b) => Number(b.action === next) - Number(a.action === next));

  const { submit: start, failure } = useSubmit(() =>
    post(`/v1/executions/${executionId}/start`, { planId: record.planId }).finally(refresh),
  );
  const isOnlyCall = step && calls.length === 1 && !step.batch && canRetryAt(step);
  return (
    <div class="execution-actions">
      {failure && <em role="alert">{failure}</em>}
      {next === 'resolve' && offers[0]?.action !== 'resolve' && (
        <small>A user with the operator or admin role, who did not request this call, can resolve it.</small>
      )}
      {record.waitingFor?.includes('start') && mayFor('execution.start', actor) && (
        <button type="button" class="main" onClick={start}>
          Start request
        </button>
      )}
      {children}
      {offers.map((offer) => (
        <button
          key={offer.action}
          type="button"
          class={offer.action === next ? 'main' : undefined}
          onClick={() => open(offer)}
        >
          {offer.label}
        </button>
      ))}
      {opened?.action === 'resolve' && (
        <ResolveDialog {...{ record, calls, close, refresh }} step={opened.step} />
      )}
      {opened?.action === 'signal' && (
        <SignalDialog {...{ executionId, close, refresh }} name={opened.name} />
      )}
      {opened?.action === 'retry' && (
        <RetryDialog {...{ record, calls, summary, close, refresh }} step={isOnlyCall ? step : undefined} />
      )}
      {(opened?.action === 'pause' || opened?.action === 'resume' || opened?.action === 'cancel') && (
        <ConfirmDialog {...{ executionId, summary, close, refresh }} action={opened.action} />
      )}
    </div>
  );
}

interface ConfirmProps extends Pick<Props, 'summary' | 'refresh'> {
  executionId: string;
  action: BulkAction;
  close: () => void;
}

function ConfirmDialog({ executionId, summary, action, close, refresh }: ConfirmProps) {
  const [reason, setReason] = useState('');
  const { verb, consequence } = ACTIONS[action];
  const { submit, isBusy, failure } = useSubmit(async () => {
    await perform(action, executionId, reason);
    refresh();
    close();
  });
  return (
    <Dialog title={`${verb} this request?`} close={close}>
      <form onSubmit={submit}>
        <DialogSubject>
          <RequestTitle summary={summary} />
        </DialogSubject>
        <p>{consequence}</p>
        {action !== 'resume' && (
          <TextField label="Reason (optional)" value={reason} change={setReason} maxLength={500} />
        )}
        <FormFooter close={close} failure={failure} isDisabled={isBusy}>
          {verb} request
        </FormFooter>
      </form>
    </Dialog>
  );
}

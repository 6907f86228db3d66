import { useState } from 'preact/hooks';
import { actionOfStep } from '../api/catalog';
import { ApiError, me, post } from '../api/client';
import type { CallSummary, ExecutionRecord, StepSummary } from '../api/types';
import { isOutputNeeded, resolutionChoices, retriedWith } from '../model/record';
import { DialogSubject, StepName, StepNames } from './call';
import { Dialog, FormFooter } from './dialog';
import { reportTo, SchemaForm, useSchemaForm } from './form/schema-form';
import { TextField } from './form/text-field';
import { Skeleton, useLoad } from './load';
import { useSubmit } from './use-submit';

interface Props {
  record: ExecutionRecord;
  calls: CallSummary[];
  step: StepSummary;
  refresh: () => void;
  close: () => void;
}

/** Whether the user can resolve the step. A requester cannot resolve a step that requires approval. */
export function canResolve({ actor, mode }: ExecutionRecord, step: StepSummary): boolean {
  const requiresApproval = mode === 'assist' || step.verdict !== 'autonomous' || step.tier === 'high';
  const requesters = [actor?.id, actor?.via];
  return step.mayResolve === true && !(requiresApproval && requesters.includes(me.value?.id));
}

/** Records the actual outcome of a step that failed or has an unknown outcome. */
export function ResolveDialog({ record, calls, step, refresh, close }: Props) {
  const choices = resolutionChoices(record, step);
  const [selected, select] = useState<string>();
  const choice = choices.find(({ label }) => label === selected);
  const isDone = choice?.resolution === 'done';
  const [hasOutput, setHasOutput] = useState(isOutputNeeded(record, step));
  // Specify the run that the user reviewed, so that a late submission cannot apply to a later run.
  const [{ executionId, runId }] = useState(record);
  const action = useLoad('', () => actionOfStep(step));
  const form = useSchemaForm(action.value?.output);
  const [reason, setReason] = useState('');
  const others = retriedWith(record, step);
  const [isRecordOnly, setRecordOnly] = useState(others.length > 0);
  const canStayStopped = isDone && record.status === 'failed' && (calls.length > 1 || others.length > 0);
  const resume = !choice?.staysStopped && !(canStayStopped && isRecordOnly);
  const { submit, isBusy, failure } = useSubmit(async () => {
    const output = isDone && hasOutput ? form.read() : undefined;
    if (isDone && hasOutput && output === undefined) return;
    const resolution = choice?.resolution;
    const body = { executionId, runId, stepId: step.id, resolution, output, resume, reason: reason.trim() };
    await post('/v1/execution.resolve', body).catch((error) => {
      if (error instanceof ApiError && error.findings.some(({ path }) => path.startsWith('/output')))
        setHasOutput(true);
      reportTo(form, '/output')(error);
    });
    refresh();
    close();
  });
  return (
    <Dialog title="Did this call take effect?" close={close}>
      <form onSubmit={submit}>
        <DialogSubject>
          <StepName id={step.id} calls={calls} />
        </DialogSubject>
        <fieldset class="choices">
          <legend>Check the target system, then select the outcome</legend>
          {choices.map(({ label, consequence }) => (
            <label key={label}>
              <input
                type="radio"
                name="resolution"
                checked={selected === label}
                onChange={() => select(label)}
              />
              <span>
                <b>{label}</b>
                <small>{consequence}</small>
              </span>
            </label>
          ))}
        </fieldset>
        {isDone && (
          <label class="check">
            <input type="checkbox" checked={hasOutput} onChange={() => setHasOutput(!hasOutput)} />
            Enter what the tool returned
            {isOutputNeeded(record, step) ? ', which later calls may need' : ' (optional)'}
          </label>
        )}
        {isDone &&
          hasOutput &&
          (action.isLoading ? <Skeleton rows={2} /> : <SchemaForm form={form} label="Output" />)}
        <TextField label="How you verified the outcome" value={reason} change={setReason} required />
        {others.length > 0 && !choice?.staysStopped && (
          <p class="note" role="alert">
            <b>
              Continuing can also retry <StepNames ids={others} calls={calls} />
            </b>
            , possibly without a new vote. Check that no other request has done that work since.
            {step.itemOf && ' To drop a failed item, leave it, and then retry from that item.'}
          </p>
        )}
        {canStayStopped && (
          <label class="check">
            <input type="checkbox" checked={isRecordOnly} onChange={() => setRecordOnly(!isRecordOnly)} />
            Only record the outcome, and keep the request stopped
          </label>
        )}
        <FormFooter
          close={close}
          failure={failure}
          isDisabled={isBusy || action.isLoading || !choice || !reason.trim()}
        >
          {choice?.confirm ??
            (choice && resume && calls.length > 1 ? 'Resolve and continue' : 'Record outcome')}
        </FormFooter>
      </form>
    </Dialog>
  );
}

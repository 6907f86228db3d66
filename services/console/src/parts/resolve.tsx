import { useState } from 'preact/hooks';
import { actionOfStep } from '../api/catalog';
import { me, post } from '../api/client';
import type { CallSummary, ExecutionRecord, Resolution, StepSummary } from '../api/types';
import { resolutionChoices, retriedWith } from '../model/record';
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
  const [selected, setResolution] = useState<Resolution>();
  const resolution = selected && choices[selected] ? selected : undefined;
  // Specify the run that the user reviewed, so that a late submission cannot apply to a later run.
  const [{ executionId, runId }] = useState(record);
  const action = useLoad('', () => actionOfStep(step));
  const form = useSchemaForm(action.value?.output);
  const [reason, setReason] = useState('');
  const others = retriedWith(record, step);
  const [isRecordOnly, setRecordOnly] = useState(others.length > 0);
  const canStayStopped = record.status === 'failed' && resolution !== 'retry';
  const resume = !(canStayStopped && isRecordOnly);
  const { submit, isBusy, failure } = useSubmit(async () => {
    const output = resolution === 'done' ? form.read() : undefined;
    if (resolution === 'done' && output === undefined) return;
    const body = { executionId, runId, stepId: step.id, resolution, output, resume, reason: reason.trim() };
    await post('/v1/execution.resolve', body).catch(reportTo(form, '/output'));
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
          {Object.entries(choices).map(([one, [label, consequence]]) => (
            <label key={one}>
              <input
                type="radio"
                name="resolution"
                checked={resolution === one}
                onChange={() => setResolution(one as Resolution)}
              />
              <span>
                <b>{label}</b>
                <small>{consequence}</small>
              </span>
            </label>
          ))}
        </fieldset>
        {resolution === 'done' &&
          (action.isLoading ? <Skeleton rows={2} /> : <SchemaForm form={form} label="Output" />)}
        <TextField label="How you verified the outcome" value={reason} change={setReason} required />
        {others.length > 0 && (
          <p class="note" role="alert">
            <b>
              Continuing can also retry <StepNames ids={others} calls={calls} />
            </b>
            , possibly without a new vote. Check that no other request has done that work since.
            {step.itemOf && ' To drop a failed item, only record the outcome, and then retry from that item.'}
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
          isDisabled={isBusy || action.isLoading || !resolution || !reason.trim()}
        >
          {resume ? 'Resolve and continue' : 'Record outcome'}
        </FormFooter>
      </form>
    </Dialog>
  );
}

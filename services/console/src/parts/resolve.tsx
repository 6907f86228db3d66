import { useState } from 'preact/hooks';
import { ApiError, errorMessage, me, request } from '../api/client';
import { type Json, type JsonObject, parseJson, printJson } from '../api/json';
import type { ExecutionRecord, Finding, Resolution, StepSummary } from '../api/types';
import { resolutionChoices } from '../model/record';
import { Dialog, FormFooter } from './dialog';
import { Message } from './untrusted-text';

interface Props {
  record: ExecutionRecord;
  step: StepSummary;
  refresh: () => void;
}

/** Whether the user can resolve the step. A requester cannot resolve a step that requires approval. */
export function canResolve({ actor, mode }: ExecutionRecord, step: StepSummary): boolean {
  const requiresApproval = mode === 'assist' || step.verdict !== 'autonomous' || step.tier === 'high';
  const requesters = [actor?.id, actor?.via];
  return step.mayResolve === true && !(requiresApproval && requesters.includes(me.value?.id));
}

/** Records the actual outcome of a step that failed or has an unknown outcome. */
export function Resolve(props: Props) {
  const [isOpen, setOpen] = useState(false);
  return (
    <p>
      <button type="button" onClick={() => setOpen(true)}>
        Resolve step…
      </button>
      {isOpen && <ResolveDialog {...props} close={() => setOpen(false)} />}
    </p>
  );
}

function ResolveDialog({ record, step, refresh, close }: Props & { close: () => void }) {
  const choices = resolutionChoices(record, step);
  const [selected, setResolution] = useState<Resolution>();
  const resolution = selected && choices[selected] ? selected : undefined;
  const [output, setOutput] = useState('{}');
  const [reason, setReason] = useState('');
  const [failure, setFailure] = useState<{ message: string; findings: Finding[] }>();
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    if (isBusy || !resolution) return;
    const body: JsonObject = { resolution, reason: reason.trim() };
    // Specify the displayed run, so that a late submission cannot apply to a later run.
    if (record.runId) body.runId = record.runId;
    if (resolution === 'done') {
      const value = read(output);
      if (value === undefined) {
        setFailure({ message: 'The output is not valid JSON.', findings: [] });
        return;
      }
      body.output = value;
    }
    setBusy(true);
    setFailure(undefined);
    const path = `/v1/executions/${record.executionId}/steps/${encodeURIComponent(step.id)}/resolve`;
    try {
      await request('POST', path, printJson(body));
      refresh();
      close();
    } catch (error) {
      setFailure({ message: errorMessage(error), findings: error instanceof ApiError ? error.findings : [] });
      setBusy(false);
    }
  };
  return (
    <Dialog title={`Resolve step ${step.id}`} close={close}>
      <form onSubmit={send}>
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
        {resolution === 'done' && (
          <label class="field">
            Output (JSON)
            <textarea
              rows={5}
              spellcheck={false}
              value={output}
              onInput={(event) => setOutput(event.currentTarget.value)}
            />
          </label>
        )}
        <label class="field">
          How you verified the outcome
          <input
            value={reason}
            maxLength={1000}
            required
            onInput={(event) => setReason(event.currentTarget.value)}
          />
        </label>
        {failure && (
          <div class="note note-failed" role="alert">
            {failure.message}
            {failure.findings.map(({ path, message }) => (
              <p key={`${path} ${message}`}>
                <code>{path}</code> <Message text={message} />
              </p>
            ))}
          </div>
        )}
        <FormFooter close={close} isDisabled={isBusy || !resolution || !reason.trim()}>
          Resolve and continue
        </FormFooter>
      </form>
    </Dialog>
  );
}

function read(text: string): Json | undefined {
  try {
    return parseJson(text);
  } catch {
    return undefined;
  }
}

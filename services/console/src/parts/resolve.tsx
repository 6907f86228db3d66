import { useState } from 'preact/hooks';
import { me, Problem, request, wordsOf } from '../api/client';
import { type Json, type Members, parseJson, printJson } from '../api/json';
import type { ExecutionRecord, Finding, Resolution, StepSummary } from '../api/types';
import { resolutionChoices } from '../model/record';
import { Dialog, FormEnd } from './dialog';
import { Message } from './said';

interface Props {
  record: ExecutionRecord;
  step: StepSummary;
  again: () => void;
}

/** Whether the reader may be the one who says it. Who asked for a step has no say where people approve it. */
export function maySay({ actor, mode }: ExecutionRecord, step: StepSummary): boolean {
  const isPeoples = mode === 'assist' || step.verdict !== 'autonomous' || step.tier === 'high';
  const asked = [actor?.id, actor?.via];
  return step.mayResolve === true && !(isPeoples && asked.includes(me.value?.id));
}

/** What somebody has found out about a step that failed or may have been done. */
export function Resolve(props: Props) {
  const [isOpen, setOpen] = useState(false);
  return (
    <p>
      <button type="button" onClick={() => setOpen(true)}>
        Say what became of it…
      </button>
      {isOpen && <Ask {...props} close={() => setOpen(false)} />}
    </p>
  );
}

function Ask({ record, step, again, close }: Props & { close: () => void }) {
  const choices = resolutionChoices(record, step);
  const [selected, setResolution] = useState<Resolution>();
  const resolution = selected && choices[selected] ? selected : undefined;
  const [output, setOutput] = useState('{}');
  const [reason, setReason] = useState('');
  const [trouble, setTrouble] = useState<{ words: string; findings: Finding[] }>();
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    if (isBusy || !resolution) return;
    const body: Members = { resolution, reason: reason.trim() };
    // Names the run that is shown, so that a late answer says nothing of a later one.
    if (record.runId) body.runId = record.runId;
    if (resolution === 'done') {
      const value = read(output);
      if (value === undefined) {
        setTrouble({ words: 'The output is not JSON.', findings: [] });
        return;
      }
      body.output = value;
    }
    setBusy(true);
    setTrouble(undefined);
    const path = `/v1/executions/${record.executionId}/steps/${encodeURIComponent(step.id)}/resolve`;
    try {
      await request('POST', path, printJson(body));
      again();
      close();
    } catch (error) {
      setTrouble({ words: wordsOf(error), findings: error instanceof Problem ? error.findings : [] });
      setBusy(false);
    }
  };
  return (
    <Dialog title={`What became of ${step.id}?`} close={close}>
      <form onSubmit={send}>
        <fieldset class="choices">
          <legend>Look where its effect would show, then say</legend>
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
            Its output, as JSON
            <textarea
              rows={5}
              spellcheck={false}
              value={output}
              onInput={(event) => setOutput(event.currentTarget.value)}
            />
          </label>
        )}
        <label class="field">
          How you know, for the record
          <input
            value={reason}
            maxLength={1000}
            required
            onInput={(event) => setReason(event.currentTarget.value)}
          />
        </label>
        {trouble && (
          <div class="note note-failed" role="alert">
            {trouble.words}
            {trouble.findings.map(({ path, message }) => (
              <p key={`${path} ${message}`}>
                <code>{path}</code> <Message text={message} />
              </p>
            ))}
          </div>
        )}
        <FormEnd close={close} isOff={isBusy || !resolution || !reason.trim()}>
          Record it, and go on
        </FormEnd>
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

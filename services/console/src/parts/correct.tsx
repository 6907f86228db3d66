import { useState } from 'preact/hooks';
import { ApiError, errorMessage, request } from '../api/client';
import { type Json, parseJson, printJson } from '../api/json';
import type { ApprovalSummary, Finding } from '../api/types';
import { Dialog, FormFooter } from './dialog';
import { fullInputs } from './inputs';
import { Message } from './untrusted-text';

interface Props {
  item: ApprovalSummary;
  refresh: () => void;
}

/** Replaces the inputs of a step that waits for approval. Policy then evaluates the step again. */
export function Correct({ item, refresh }: Props) {
  const [inputs, setInputs] = useState<Json>();
  const [error, setError] = useState('');
  const open = () => {
    setError('');
    fullInputs(item, true).then(setInputs, (failure) => setError(errorMessage(failure)));
  };
  return (
    <>
      <button type="button" onClick={open}>
        {item.inputsAreMasked ? 'Reveal and correct inputs…' : 'Correct inputs…'}
      </button>
      {error && <p role="alert">{error}</p>}
      {inputs !== undefined && <Editor {...{ item, inputs, refresh }} close={() => setInputs(undefined)} />}
    </>
  );
}

function Editor({ item, inputs, refresh, close }: Props & { inputs: Json; close: () => void }) {
  const { executionId: id, stepId: step, approval } = item;
  const [text, setText] = useState(() => printJson(inputs));
  const [reason, setReason] = useState('');
  const [submitError, setSubmitError] = useState<{ message: string; findings: Finding[] }>();
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    let value: Json;
    try {
      value = parseJson(text);
    } catch {
      setSubmitError({ message: 'The inputs are not valid JSON.', findings: [] });
      return;
    }
    setBusy(true);
    setSubmitError(undefined);
    const body = { inputs: value, reason: reason.trim(), blockId: approval.blockId };
    try {
      await request(
        'POST',
        `/v1/executions/${id}/steps/${encodeURIComponent(step)}/correct`,
        printJson(body),
      );
      refresh();
      close();
    } catch (error) {
      setSubmitError({
        message: errorMessage(error),
        findings: error instanceof ApiError ? error.findings : [],
      });
      setBusy(false);
    }
  };
  return (
    <Dialog title={`Correct the inputs of ${step}`} close={close}>
      <form onSubmit={send}>
        <p>
          Policy evaluates the corrected inputs again, and existing votes are discarded. You cannot approve
          inputs that you changed: another approver must review them.
        </p>
        <label class="field">
          Inputs (JSON)
          <textarea
            rows={8}
            spellcheck={false}
            value={text}
            onInput={(event) => setText(event.currentTarget.value)}
          />
        </label>
        <label class="field">
          Reason for the correction
          <input
            value={reason}
            maxLength={1000}
            required
            onInput={(event) => setReason(event.currentTarget.value)}
          />
        </label>
        {submitError && (
          <div class="note note-failed" role="alert">
            {submitError.message}
            {submitError.findings.map(({ path, message }) => (
              <p key={`${path} ${message}`}>
                <code>{path}</code> <Message text={message} />
              </p>
            ))}
          </div>
        )}
        <FormFooter close={close} isDisabled={isBusy || !reason.trim()}>
          Submit changes
        </FormFooter>
      </form>
    </Dialog>
  );
}

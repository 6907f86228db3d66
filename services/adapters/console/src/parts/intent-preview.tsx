/** Previews the verdict of an intent by submitting it in mode `observe`, in which no step runs. */
import { useEffect, useState } from 'preact/hooks';
import { errorMessage, get, me, post, randomId } from '../api/client';
import type { ExecutionRecord, Output } from '../api/types';
import { inWorkspace } from '../api/workspace';
import { hasEnded } from '../model/history';
import { actionName, type Tone } from '../model/labels';
import type { Intent } from './intent-fields';
import { useLoad } from './load';
import { Risk, StatusIcon } from './status-icon';
import { Message, Reasons } from './untrusted-text';
import { useSubmit } from './use-submit';

const WAIT_MS = 5000;
const POLL_MS = 1500;
const STEPS_MAX = 12;

export function usePreview(intent: Intent) {
  const [last, setLast] = useState<{ revision: string; response: Output<'intent.submit'> }>();
  const request = useSubmit(async () => {
    const fields = intent.read();
    if (!fields) return;
    setLast(undefined);
    const body = { ...fields, workspaceId: me.value?.workspace, mode: 'observe', waitMs: WAIT_MS };
    const response = await post<'intent.submit'>('/v1/intent.submit', body, randomId());
    setLast({ revision: intent.revision, response });
  });
  const current = last?.revision === intent.revision ? last.response : undefined;
  const loaded = useLoad(
    current?.executionId ?? '',
    async (signal) =>
      current &&
      (current.result ??
        get<'execution.get'>(`/v1/executions/${current.executionId}`, { atLeast: current.position }, signal)),
  );
  const execution = loaded.value?.execution;
  const record = execution?.executionId === current?.executionId ? execution : undefined;
  useEffect(() => {
    if (!record) return;
    if (hasEnded(record.status)) return record.verdict ? undefined : intent.report(record.findings ?? []);
    const timer = setTimeout(loaded.reload, POLL_MS);
    return () => clearTimeout(timer);
  }, [record]);
  return {
    ...request,
    record,
    failure: request.failure || (loaded.error ? errorMessage(loaded.error) : ''),
    isOutdated: !!last && !current,
    isAssisted: intent.isAssisted,
    allowsSubmit:
      record?.status === 'awaiting_draft' || (record?.status === 'completed' && record.verdict !== 'blocked'),
  };
}

function headline({ status, verdict }: ExecutionRecord, isAssisted: boolean): [Tone, string] {
  if (verdict === 'blocked') return ['refused', 'A rule denies this request'];
  if (status === 'awaiting_draft') return ['held', 'Waiting for a planner'];
  if (!hasEnded(status)) return ['active', 'Evaluating…'];
  if (status !== 'completed') return ['failed', 'The plan is not valid'];
  return verdict === 'assist' || isAssisted
    ? ['person', 'Requires approval']
    : ['done', 'Runs automatically'];
}

export function Preview({ preview }: { preview: ReturnType<typeof usePreview> }) {
  const { record, isBusy, isOutdated, failure } = preview;
  const idle = isOutdated
    ? 'The request has changed. Preview it again.'
    : 'Check what the rules decide before you continue. A preview is recorded, but runs nothing.';
  return (
    <>
      <h2>Preview</h2>
      <div role="status">
        {record ? (
          <Result record={record} isAssisted={preview.isAssisted} />
        ) : (
          <p class="quiet">{isBusy ? 'Evaluating…' : idle}</p>
        )}
      </div>
      {failure && (
        <p class="note note-failed" role="alert">
          {failure}
        </p>
      )}
    </>
  );
}

function Result({ record, isAssisted }: { record: ExecutionRecord; isAssisted: boolean }) {
  const [tone, text] = headline(record, isAssisted);
  const steps = [...(record.steps ?? [])].sort((a, b) => (a.order ?? 0) - (b.order ?? 0));
  return (
    <div class="intent-verdict">
      <strong>
        <StatusIcon tone={tone} size={22} />
        {text}
      </strong>
      {record.failure?.message && (
        <p>
          <Message text={record.failure.message} />
        </p>
      )}
      {record.status === 'awaiting_draft' && (
        <p>
          No playbook matches this text, so nothing is decided until a planner drafts a plan. You can submit
          without one.
        </p>
      )}
      <ul>
        {steps.slice(0, STEPS_MAX).map((step) => (
          <li key={step.id}>
            <header>
              <code>{actionName(step.uses, step.action)}</code>
              <Risk tier={step.tier} />
            </header>
            {!!step.reasons?.length && <Reasons text={step.reasons.join('; ')} />}
            {step.provisional && <small>This may change once earlier steps have run.</small>}
          </li>
        ))}
      </ul>
      {steps.length > STEPS_MAX && (
        <p>
          Showing {STEPS_MAX} of {steps.length} steps.
        </p>
      )}
      {record.warnings?.map(({ path, message }) => (
        <p key={path + message} class="notice">
          <Message text={message} />
        </p>
      ))}
      <small>
        The rules decide again when it runs.{' '}
        <a
          href={inWorkspace(`/executions/${record.executionId}`, me.value?.workspace ?? '')}
          target="_blank"
          rel="noreferrer"
        >
          Open the preview in a new tab
        </a>
      </small>
    </div>
  );
}

import { useRef, useState } from 'preact/hooks';
import { get } from '../api/client';
import type { ExecutionSummary } from '../api/types';
import {
  appliesTo,
  type BulkAction,
  batchesOf,
  type Filter,
  narrowFilter,
  type Progress,
  type Rejection,
  runBulkAction,
} from '../model/bulk-actions';
import { sentenceCase } from '../model/labels';
import { Dialog } from './dialog';
import { useLoad } from './load';
import { Line, Message } from './untrusted-text';

const LABELS: Record<BulkAction, { title: string; doing: string; done: string; description: string }> = {
  cancel: {
    title: 'Cancel',
    doing: 'Cancelling',
    done: 'cancelled',
    description: 'No new steps start. Running steps are allowed to finish.',
  },
  pause: {
    title: 'Pause',
    doing: 'Pausing',
    done: 'paused',
    description: 'No steps start until the execution is resumed. Votes are still accepted.',
  },
  resume: {
    title: 'Resume',
    doing: 'Resuming',
    done: 'resumed',
    description: 'Paused executions continue where they left off.',
  },
  retry: {
    title: 'Retry',
    doing: 'Retrying',
    done: 'retried',
    description:
      'Each resumes at the failed step, and completed steps are not repeated. If a plan cannot resume, its unfinished compensations are retried.',
  },
};

interface Props {
  action: BulkAction;
  /** The selected executions, or a filter that selects them. */
  of: ExecutionSummary[] | Filter;
  close: () => void;
}

const executions = (count: number) =>
  count === 1 ? '1 execution' : `${count.toLocaleString('en')} executions`;

export function Bulk({ action, of, close }: Props) {
  const [reason, setReason] = useState('');
  const [progress, setProgress] = useState<Progress>();
  const stop = useRef(new AbortController());
  const labels = LABELS[action];
  const isFilter = !Array.isArray(of);
  const source = isFilter ? narrowFilter(action, of) : of.filter((row) => appliesTo(action, row));
  const counted = useLoad('count', async (signal) => {
    if (Array.isArray(source)) return source.length;
    if (!source) return 0;
    return (await get<'execution.list'>('/v1/executions', { ...source, limit: 1 }, signal)).total;
  });
  const leave = () => {
    stop.current.abort();
    close();
  };

  if (progress) return <Report action={action} progress={progress} leave={leave} />;
  const count = counted.value;
  const others = isFilter || count === undefined ? 0 : of.length - count;
  const run = (event: Event) => {
    event.preventDefault();
    if (source && count)
      runBulkAction(action, batchesOf(source), reason, count, setProgress, stop.current.signal);
  };
  return (
    <Dialog
      title={
        count === undefined
          ? 'Counting…'
          : count > 0
            ? `${labels.title} ${executions(count)}?`
            : `Nothing to ${action}`
      }
      close={close}
    >
      <form onSubmit={run}>
        <p>
          {count === 0
            ? `None of the selected executions can be ${labels.done} in their current status.`
            : labels.description}
        </p>
        {isFilter && !!count && (
          <p class="quiet">
            This includes all executions that match the filter, not only those on this page.
          </p>
        )}
        {others > 0 && !!count && (
          <p class="quiet">
            {others === 1 ? '1 selected execution is' : `${others} selected executions are`} skipped because
            of {others === 1 ? 'its' : 'their'} status.
          </p>
        )}
        {action !== 'resume' && count !== 0 && (
          <label class="field">
            Reason (optional)
            <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
          </label>
        )}
        <div class="actions">
          <button type="button" onClick={close}>
            Back
          </button>
          {count !== 0 && (
            <button type="submit" class="main" disabled={!count}>
              {labels.title} {count !== undefined && executions(count)}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}

function Report({ action, progress, leave }: { action: BulkAction; progress: Progress; leave: () => void }) {
  const { total, done, rejected, isFinished, failure } = progress;
  const labels = LABELS[action];
  const count = (value: number) => value.toLocaleString('en');
  const left = Math.max(0, total - done - rejected.length);
  return (
    <Dialog
      title={
        isFinished
          ? `${count(done)} of ${count(total)} ${labels.done}`
          : `${labels.doing} ${executions(total)}`
      }
      close={leave}
    >
      <progress max={total || 1} value={done + rejected.length} aria-label="Progress" />
      <p role="status">
        {isFinished
          ? rejected.length === 0 && !failure && 'Completed without errors.'
          : `${count(done)} ${labels.done}, ${count(left)} remaining`}
      </p>
      {failure && (
        <p class="note note-failed" role="alert">
          {failure}
        </p>
      )}
      {grouped(rejected).map(([why, rows]) => (
        <details key={why} class="rejections" open={rejected.length < 6}>
          <summary>
            <b>{count(rows.length)} rejected.</b> <Message text={sentenceCase(why)} />
          </summary>
          <ul>
            {rows.slice(0, 50).map(({ row }) => (
              <li key={row.executionId}>
                <a href={`/executions/${row.executionId}`}>
                  <Line text={row.text ?? row.executionId} />
                </a>
              </li>
            ))}
            {rows.length > 50 && <li class="quiet">and {count(rows.length - 50)} more</li>}
          </ul>
        </details>
      ))}
      <div class="actions">
        <button type="button" class={isFinished ? 'main' : ''} onClick={leave}>
          {isFinished ? 'Done' : 'Stop processing'}
        </button>
      </div>
    </Dialog>
  );
}

/** Groups rejections by code. Messages with the same code differ only in their IDs. */
function grouped(rejected: Rejection[]): [string, Rejection[]][] {
  const kinds = new Map<string, [string, Rejection[]]>();
  for (const one of rejected) {
    const kind = kinds.get(one.code) ?? [one.why, []];
    kind[1].push(one);
    kinds.set(one.code, kind);
  }
  return [...kinds.values()];
}

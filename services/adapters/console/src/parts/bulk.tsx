import { useRef, useState } from 'preact/hooks';
import type { Filter } from '../api/activity';
import { get } from '../api/client';
import type { ExecutionSummary } from '../api/types';
import {
  ACTIONS,
  appliesTo,
  type BulkAction,
  batchesOf,
  narrowFilter,
  type Progress,
  type Rejection,
  runBulkAction,
} from '../model/bulk-actions';
import { summaryOf } from '../model/call';
import { countOf } from '../model/count';
import { sentenceCase } from '../model/labels';
import { RequestTitle } from './call';
import { Dialog } from './dialog';
import { useLoad } from './load';
import { Message } from './untrusted-text';

interface Props {
  action: BulkAction;
  /** The selected executions, or a filter that selects them. */
  of: ExecutionSummary[] | Filter;
  close: () => void;
}

/** The number of requests that the confirmation names. */
const NAMED = 5;
/** The number of requests that each part of the report names. */
const LISTED = 50;

const requests = (count: number) => countOf(count, 'request');

export function Bulk({ action, of, close }: Props) {
  const [reason, setReason] = useState('');
  const [progress, setProgress] = useState<Progress>();
  const stop = useRef(new AbortController());
  const labels = ACTIONS[action];
  const isFilter = !Array.isArray(of);
  const source = isFilter ? narrowFilter(action, of) : of.filter((row) => appliesTo(action, row));
  const counted = useLoad('count', async (signal) => {
    if (!source) return { total: 0, items: [] };
    if (Array.isArray(source)) return { total: source.length, items: source.slice(0, NAMED) };
    return get<'execution.list'>(
      '/v1/executions',
      { ...source, limit: NAMED, includeSummaries: true },
      signal,
    );
  });
  const leave = () => {
    stop.current.abort();
    close();
  };

  if (progress) return <Report action={action} progress={progress} leave={leave} />;
  const count = counted.value?.total;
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
            ? `${labels.verb} ${requests(count)}?`
            : `Nothing to ${action}`
      }
      close={close}
    >
      <form onSubmit={run}>
        {!!count && (
          <ul class="dialog-subject">
            {counted.value?.items.map((row) => (
              <li key={row.executionId}>
                <RequestTitle summary={summaryOf(row)} />
              </li>
            ))}
            {count > NAMED && <li class="other-calls">and {(count - NAMED).toLocaleString('en')} more</li>}
          </ul>
        )}
        <p>
          {count === 0
            ? `None of the selected requests can be ${labels.done} in their current status.`
            : labels.consequence}
        </p>
        {isFilter && !!count && (
          <p class="quiet">This includes all requests that match the filter, not only those on this page.</p>
        )}
        {others > 0 && !!count && (
          <p class="quiet">
            {others === 1 ? '1 selected request is' : `${others} selected requests are`} skipped because of{' '}
            {others === 1 ? 'its' : 'their'} status.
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
              {labels.verb} {count !== undefined && requests(count)}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}

function Report({ action, progress, leave }: { action: BulkAction; progress: Progress; leave: () => void }) {
  const { total, done, rejected, unstopped, isFinished, failure } = progress;
  const labels = ACTIONS[action];
  const count = (value: number) => value.toLocaleString('en');
  const left = Math.max(0, total - done - rejected.length);
  return (
    <Dialog
      title={
        isFinished ? `${count(done)} of ${count(total)} ${labels.done}` : `${labels.doing} ${requests(total)}`
      }
      close={leave}
    >
      <progress max={total || 1} value={done + rejected.length} aria-label="Progress" />
      <p role="status">
        {isFinished
          ? rejected.length + unstopped.length === 0 && !failure && 'Completed without errors.'
          : `${count(done)} ${labels.done}, ${count(left)} remaining`}
      </p>
      {failure && (
        <p class="note note-failed" role="alert">
          {failure}
        </p>
      )}
      {unstopped.length > 0 && (
        <details class="rejections" open>
          <summary>
            <b>{count(unstopped.length)} did not stop in time.</b> Their calls may take effect, or already
            have.
          </summary>
          <Requests rows={unstopped} hasOutcomes />
        </details>
      )}
      {grouped(rejected).map(([why, rows]) => (
        <details key={why} class="rejections" open={rejected.length < 6}>
          <summary>
            <b>
              {count(rows.length)} not {labels.done}.
            </b>{' '}
            <Message text={sentenceCase(why)} />
          </summary>
          <Requests rows={rows.map(({ row }) => row)} />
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

function Requests({ rows, hasOutcomes }: { rows: ExecutionSummary[]; hasOutcomes?: boolean }) {
  return (
    <ul>
      {rows.slice(0, LISTED).map((row) => (
        <li key={row.executionId}>
          <a href={`/executions/${row.executionId}`}>
            <RequestTitle summary={summaryOf(row)} />
          </a>
          {hasOutcomes && <span class="quiet"> {summaryOf(row).outcomeText}</span>}
        </li>
      ))}
      {rows.length > LISTED && <li class="quiet">and {(rows.length - LISTED).toLocaleString('en')} more</li>}
    </ul>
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

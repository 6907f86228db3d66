import { useRef, useState } from 'preact/hooks';
import { get } from '../api/client';
import type { ExecutionSummary, Page } from '../api/types';
import {
  type Deed,
  doMany,
  type Filter,
  fits,
  narrowed,
  type Progress,
  partsOf,
  type Refusal,
} from '../model/many';
import { sentenceCase } from '../model/words';
import { Dialog } from './dialog';
import { useLoad } from './load';
import { Line, Message } from './said';

const WORDS: Record<Deed, { title: string; doing: string; done: string; what: string }> = {
  cancel: {
    title: 'Cancel',
    doing: 'Cancelling',
    done: 'cancelled',
    what: 'Nothing new starts. Steps that are under way still end.',
  },
  pause: {
    title: 'Pause',
    doing: 'Pausing',
    done: 'paused',
    what: 'No step begins until somebody resumes it. Votes still count.',
  },
  resume: { title: 'Resume', doing: 'Resuming', done: 'resumed', what: 'Paused executions go on.' },
  retry: {
    title: 'Retry',
    doing: 'Retrying',
    done: 'retried',
    what: 'Each resumes at the failed step, and completed steps are not repeated. If a plan cannot resume, its unfinished compensations are retried.',
  },
};

interface Props {
  deed: Deed;
  /** The executions that were selected, or the filter that all of them fit. */
  of: ExecutionSummary[] | Filter;
  close: () => void;
}

const executions = (count: number) =>
  count === 1 ? 'one execution' : `${count.toLocaleString('en')} executions`;

export function Bulk({ deed, of, close }: Props) {
  const [reason, setReason] = useState('');
  const [progress, setProgress] = useState<Progress>();
  const stop = useRef(new AbortController());
  const words = WORDS[deed];
  const isFilter = !Array.isArray(of);
  const source = isFilter ? narrowed(deed, of) : of.filter((row) => fits(deed, row));
  const counted = useLoad('count', async (signal) => {
    if (Array.isArray(source)) return source.length;
    if (!source) return 0;
    return (await get<Page<unknown>>('/v1/executions', { ...source, limit: 1 }, signal)).total;
  });
  const leave = () => {
    stop.current.abort();
    close();
  };

  if (progress) return <Report deed={deed} progress={progress} leave={leave} />;
  const count = counted.value;
  const others = isFilter || count === undefined ? 0 : of.length - count;
  const run = (event: Event) => {
    event.preventDefault();
    if (source && count) doMany(deed, partsOf(source), reason, count, setProgress, stop.current.signal);
  };
  return (
    <Dialog
      title={
        count === undefined
          ? 'Counting…'
          : count > 0
            ? `${words.title} ${executions(count)}?`
            : `Nothing to ${deed}`
      }
      close={close}
    >
      <form onSubmit={run}>
        <p>{count === 0 ? `None of them is in a state in which one can ${deed} it.` : words.what}</p>
        {isFilter && !!count && <p class="quiet">These are all that fit the filter, on this page or not.</p>}
        {others > 0 && !!count && (
          <p class="quiet">
            {others === 1 ? 'One of those selected is' : `${others} of those selected are`} left out, because
            of the state {others === 1 ? 'it is' : 'they are'} in.
          </p>
        )}
        {deed !== 'resume' && count !== 0 && (
          <label class="field">
            Reason, for the record
            <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
          </label>
        )}
        <div class="actions">
          <button type="button" onClick={close}>
            Back
          </button>
          {count !== 0 && (
            <button type="submit" class="main" disabled={!count}>
              {words.title} {count?.toLocaleString('en')}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}

function Report({ deed, progress, leave }: { deed: Deed; progress: Progress; leave: () => void }) {
  const { total, done, refused, isOver, trouble } = progress;
  const words = WORDS[deed];
  const count = (value: number) => value.toLocaleString('en');
  const left = Math.max(0, total - done - refused.length);
  return (
    <Dialog
      title={
        isOver ? `${count(done)} of ${count(total)} ${words.done}` : `${words.doing} ${executions(total)}`
      }
      close={leave}
    >
      <progress max={total || 1} value={done + refused.length} aria-label="Progress" />
      <p role="status">
        {isOver
          ? refused.length === 0 && !trouble && 'All of them.'
          : `${count(done)} ${words.done}, ${count(left)} to go`}
      </p>
      {trouble && (
        <p class="note note-failed" role="alert">
          {trouble}
        </p>
      )}
      {grouped(refused).map(([why, rows]) => (
        <details key={why} class="refusals" open={refused.length < 6}>
          <summary>
            <b>{count(rows.length)} refused.</b> <Message text={sentenceCase(why)} />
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
        <button type="button" class={isOver ? 'main' : ''} onClick={leave}>
          {isOver ? 'Done' : 'Stop here'}
        </button>
      </div>
    </Dialog>
  );
}

/** Refusals of one kind have texts that differ only in ids. */
function grouped(refused: Refusal[]): [string, Refusal[]][] {
  const kinds = new Map<string, [string, Refusal[]]>();
  for (const one of refused) {
    const kind = kinds.get(one.code) ?? [one.why, []];
    kind[1].push(one);
    kinds.set(one.code, kind);
  }
  return [...kinds.values()];
}

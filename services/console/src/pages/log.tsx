import { memo } from 'preact/compat';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { address } from '../api/client';
import { eventOf, follow } from '../api/feed';
import { reached, useFeed } from '../api/shared';
import type { FeedEvent } from '../api/types';
import { budgetName } from '../model/budget';
import { type Moment, momentOfFeed } from '../model/history';
import { eventTone, happening } from '../model/words';
import { Empty, useThrottled, Waiting } from '../parts/load';
import { Line } from '../parts/said';
import { Signal } from '../parts/signal';
import { When } from '../parts/time';
import { useTitles } from '../parts/titles';
import { Raw } from '../parts/value';
import { useLocation, withQuery } from '../router';

interface Kind {
  name: string;
  types: string[];
}

const KINDS: Record<string, Kind> = {
  plans: { name: 'Requests and plans', types: ['intent.*', 'plan.*'] },
  people: {
    name: 'People',
    types: [
      'execution.approved',
      'execution.rejected',
      'execution.cancel.requested',
      'execution.paused',
      'execution.resumed',
      'execution.retry.requested',
      'execution.step.resolved',
    ],
  },
  steps: { name: 'Steps', types: ['execution.step.*'] },
  ends: { name: 'Ends', types: ['execution.completed', 'execution.failed', 'plan.rejected'] },
  rules: { name: 'Skills and policies', types: ['skill.*', 'policy.*'] },
  budgets: { name: 'Budgets', types: ['budget.*'] },
  incidents: { name: 'Incidents', types: ['incident.*'] },
};

/** The events that the page begins with, and those that each wish for more adds. */
const BACK = 300;
const MORE = 1000;
/** A feed that is silent for this time has told what was stored, even if it never said so. */
const QUIET_MS = 2000;
const PART = 50;
/** The rows whose executions are named. */
const NAMED = 50;
/** The most events that are kept. Readers who want to see more look at fewer kinds. */
const KEPT = 5000;

const nameOf = ({ type }: FeedEvent) => type.replace(/^controlPlane\./, '');

const isOf = ({ types }: Kind, event: FeedEvent) =>
  types.some((type) =>
    type.endsWith('*') ? nameOf(event).startsWith(type.slice(0, -1)) : nameOf(event) === type,
  );

/** Everything that was written, the newest first. */
export function Log() {
  const url = useLocation();
  const chosen = url.searchParams.get('kind') ?? '';
  return (
    <>
      <div class="page-head">
        <h1>Log</h1>
        <p class="quiet">Every event of the workspace, as it was stored.</p>
      </div>
      <nav class="files kinds" aria-label="Kinds of events">
        {Object.entries({ '': { name: 'Everything' }, ...KINDS }).map(([key, { name }]) => (
          <a
            key={key}
            href={withQuery(url, { kind: key })}
            aria-current={key === chosen ? 'true' : undefined}
          >
            {name}
          </a>
        ))}
      </nav>
      <Stream key={chosen} kind={KINDS[chosen]} />
    </>
  );
}

function Stream({ kind }: { kind: Kind | undefined }) {
  const [events, setEvents] = useState<FeedEvent[]>([]);
  const [fresh, setFresh] = useState<FeedEvent[]>([]);
  const [state, setState] = useState<'reading' | 'idle' | 'beginning'>('reading');
  /** The position that the page begins at. */
  const start = useRef<string | undefined>(undefined);
  const known = useRef(new Set<string>());
  const stop = useRef<() => void>(() => undefined);
  const waiting = useRef<FeedEvent[]>([]);

  const unknown = (all: FeedEvent[]) =>
    all.filter(({ id }) => !known.current.has(id) && known.current.add(id) !== undefined);

  const read = (after: string | undefined, back: number) => {
    stop.current();
    setState('reading');
    const found: FeedEvent[] = [];
    let begin: string | undefined;
    let timer: ReturnType<typeof setTimeout>;
    const end = () => {
      stop.current();
      // Nothing stands before the beginning.
      const isBeginning = begin !== undefined && begin === start.current;
      start.current = begin ?? start.current;
      setEvents((before) => [...before, ...found].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)));
      setState(isBeginning ? 'beginning' : 'idle');
    };
    const close = follow(address('/v1/events', { type: kind?.types.join(), after, back }), {
      begin: (position) => {
        begin = position;
      },
      take: (batch) => {
        const added = unknown(batch.events.map(eventOf));
        found.push(...added);
        clearTimeout(timer);
        // What comes after this is on the page already, or will come by the shared feed.
        const isMet = added.length < batch.events.length || batch.to === reached();
        if (isMet || found.length >= KEPT) end();
        else timer = setTimeout(end, QUIET_MS);
      },
    });
    stop.current = () => {
      clearTimeout(timer);
      close();
    };
  };
  useEffect(() => {
    read(undefined, BACK);
    return () => stop.current();
  }, []);

  const tell = useThrottled(() => setFresh([...waiting.current]), 300);
  useFeed({
    take: (all) => {
      const wanted = unknown(kind ? all.filter((event) => isOf(kind, event)) : all);
      if (wanted.length === 0) return;
      waiting.current = [...waiting.current, ...wanted].slice(-KEPT);
      tell();
    },
    restart: () => undefined,
  });
  const show = () => {
    const added = waiting.current.reverse();
    waiting.current = [];
    setFresh([]);
    setEvents((before) => [...added, ...before].slice(0, KEPT));
  };
  const titles = useTitles(
    useMemo(() => events.filter(isOfExecution).map(({ correlationid }) => correlationid), [events]).slice(
      0,
      NAMED,
    ),
  );
  const parts = Math.ceil(events.length / PART);
  return (
    <>
      <div class="fresh" role="status">
        {fresh.length > 0 && (
          <button type="button" onClick={show}>
            {fresh.length.toLocaleString('en')} new
          </button>
        )}
      </div>
      {events.length === 0 && state === 'reading' && <Waiting rows={12} />}
      {events.length === 0 && state !== 'reading' && (
        <Empty title="Nothing of this kind lately">New events appear here at once.</Empty>
      )}
      {Array.from({ length: parts }, (_, part) => (
        <ol key={part} class="log">
          {events.slice(part * PART, (part + 1) * PART).map((event) => (
            <Entry key={event.id} event={event} title={titles.get(event.correlationid)} />
          ))}
        </ol>
      ))}
      <div class="more-rows">
        {state === 'beginning' ? (
          <span>This is the beginning.</span>
        ) : (
          <button type="button" disabled={state === 'reading'} onClick={() => read(start.current, MORE)}>
            {state === 'reading' ? 'Reading…' : 'Show older events'}
          </button>
        )}
      </div>
    </>
  );
}

const isOfExecution = (event: FeedEvent) => /^(?:intent|plan|execution)\./.test(nameOf(event));

const Entry = memo(({ event, title }: { event: FeedEvent; title: string | undefined }) => {
  const [isOpen, open] = useState(false);
  const moment: Moment = momentOfFeed(event, 'received');
  const id = event.correlationid;
  return (
    <li class="log-row" data-row>
      <span class="time">
        <When at={moment.at} />
      </span>
      <Signal tone={eventTone(moment)} size={14} />
      <span class="event-what">
        {moment.stepId && <bdi class="event-step">{moment.stepId}</bdi>}
        {moment.actorId && <b>{moment.actorId} </b>}
        {happening(moment)}
      </span>
      <span class="log-about">
        {isOfExecution(event) ? (
          <a href={`/executions/${id}?version=${moment.version}`}>
            <Line text={title ?? id} />
          </a>
        ) : typeof moment.data.hash === 'string' ? (
          <a href={`/policies?bundle=${moment.data.hash}`}>{moment.data.hash.slice(0, 12)}</a>
        ) : (
          <Line text={subject(moment) || id} />
        )}
      </span>
      <button type="button" class="plain event-more" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        {moment.event}
      </button>
      {isOpen && (
        <div class="event-data">
          <p>
            Event {moment.version} of <code>{id}</code>, written by <b>{moment.service}</b>
            {moment.hash && (
              <>
                , hash <code>{moment.hash}</code>
              </>
            )}
          </p>
          <Raw value={moment.data} />
        </div>
      )}
    </li>
  );
});

/** The subject of an event that belongs to no execution. */
function subject({ event, data }: Moment): string {
  if (event === 'budget.updated') return budgetName(data);
  const name = data.key ?? data.skillKey ?? data.about;
  return [name, data.version].filter((part) => typeof part === 'string').join(' ');
}

import { memo } from 'preact/compat';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { address, may } from '../api/client';
import { eventOf, follow } from '../api/feed';
import type { JsonObject } from '../api/json';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { FeedEvent } from '../api/types';
import { budgetName } from '../model/budget';
import { fromFeedEvent, type HistoryEvent } from '../model/history';
import { describeEvent, eventTone } from '../model/labels';
import { EmptyState, Skeleton, useThrottled } from '../parts/load';
import { StatusIcon } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { useTitles } from '../parts/titles';
import { Line } from '../parts/untrusted-text';
import { Raw } from '../parts/value';
import { useLocation, withQuery } from '../router';

interface Kind {
  name: string;
  types: string[];
  /** The grant without which the feed omits these events. */
  grant?: string;
}

const KINDS: Record<string, Kind> = {
  plans: { name: 'Requests and plans', types: ['intent.*', 'plan.*'] },
  people: {
    name: 'User actions',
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
  steps: { name: 'Steps', types: ['execution.step.*', 'execution.batch.*'] },
  ends: { name: 'Outcomes', types: ['execution.completed', 'execution.failed', 'plan.rejected'] },
  rules: { name: 'Skills and policies', types: ['skill.*', 'policy.*'], grant: 'skill.read' },
  principals: { name: 'Principals', types: ['principal.*'], grant: 'principal.read' },
  budgets: { name: 'Budgets and limits', types: ['budget.*'], grant: 'execution.read' },
  incidents: { name: 'Incidents', types: ['incident.*'], grant: 'execution.read' },
};

/** The number of events loaded initially, and with each request for older events. */
const INITIAL_EVENTS = 300;
const MORE = 1000;
/** Stored events are considered fully read after this much silence, even without confirmation. */
const QUIET_MS = 2000;
const PART = 50;
/** The number of rows for which execution titles are loaded. */
const TITLED_ROWS = 50;
/** The maximum number of events kept in memory. To see more, users filter by type. */
const MAX_EVENTS = 5000;

const nameOf = ({ type }: FeedEvent) => type.replace(/^controlPlane\./, '');

const isOf = ({ types }: Kind, event: FeedEvent) =>
  types.some((type) =>
    type.endsWith('*') ? nameOf(event).startsWith(type.slice(0, -1)) : nameOf(event) === type,
  );

/** The event log, newest first. */
export function Log() {
  const url = useLocation();
  const chosen = url.searchParams.get('kind') ?? '';
  const kinds = Object.entries(KINDS).filter(([, { grant }]) => !grant || may(grant));
  return (
    <>
      <div class="page-head">
        <h1>Log</h1>
        <p class="quiet">
          {may('execution.read') ? 'All events in this workspace' : 'The events of your executions'}, exactly
          as stored.
        </p>
      </div>
      <nav class="files kinds" aria-label="Filter by event type">
        {[['', { name: 'All events' }] as const, ...kinds].map(([key, { name }]) => (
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
  /** The position of the oldest loaded event. */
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
      // If the start position did not move, this is the beginning of the log.
      const isBeginning = begin !== undefined && begin === start.current;
      start.current = begin ?? start.current;
      setEvents((before) => [...before, ...found].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)));
      setState(isBeginning ? 'beginning' : 'idle');
    };
    const close = follow(address('/v1/events', { type: kind?.types.join(), after, back }), {
      begin: (position) => {
        begin = position;
      },
      onEvents: (batch) => {
        const added = unknown(batch.events.map(eventOf));
        found.push(...added);
        clearTimeout(timer);
        // Later events are already on the page, or will arrive through the shared feed.
        const isCaughtUp = added.length < batch.events.length || batch.to === feedPosition();
        if (isCaughtUp || found.length >= MAX_EVENTS) end();
        else timer = setTimeout(end, QUIET_MS);
      },
    });
    stop.current = () => {
      clearTimeout(timer);
      close();
    };
  };
  useEffect(() => {
    read(undefined, INITIAL_EVENTS);
    return () => stop.current();
  }, []);

  const updateFreshCount = useThrottled(() => setFresh([...waiting.current]), 300);
  useFeed({
    onEvents: (all) => {
      const wanted = unknown(kind ? all.filter((event) => isOf(kind, event)) : all);
      if (wanted.length === 0) return;
      waiting.current = [...waiting.current, ...wanted].slice(-MAX_EVENTS);
      updateFreshCount();
    },
    restart: () => undefined,
  });
  const show = () => {
    const added = waiting.current.reverse();
    waiting.current = [];
    setFresh([]);
    setEvents((before) => [...added, ...before].slice(0, MAX_EVENTS));
  };
  const titles = useTitles(
    useMemo(() => events.filter(isOfExecution).map(({ correlationid }) => correlationid), [events]).slice(
      0,
      TITLED_ROWS,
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
      {events.length === 0 && state === 'reading' && <Skeleton rows={12} />}
      {events.length === 0 && state !== 'reading' && (
        <EmptyState title="No recent events of this type">New events appear here automatically.</EmptyState>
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
          <span>No older events.</span>
        ) : (
          <button type="button" disabled={state === 'reading'} onClick={() => read(start.current, MORE)}>
            {state === 'reading' ? 'Loading…' : 'Show older events'}
          </button>
        )}
      </div>
    </>
  );
}

const isOfExecution = (event: FeedEvent) => /^(?:intent|plan|execution)\./.test(nameOf(event));

const Entry = memo(({ event, title }: { event: FeedEvent; title: string | undefined }) => {
  const [isOpen, open] = useState(false);
  const entry: HistoryEvent = fromFeedEvent(event, 'received');
  const id = event.correlationid;
  return (
    <li class="log-row" data-row>
      <span class="time">
        <Timestamp at={entry.at} />
      </span>
      <StatusIcon tone={eventTone(entry)} size={14} />
      <span class="event-what">
        {entry.stepId && <bdi class="event-step">{entry.stepId}</bdi>}
        {entry.actorId && <b>{entry.actorId} </b>}
        {describeEvent(entry)}
      </span>
      <span class="log-about">
        {isOfExecution(event) ? (
          <a href={`/executions/${id}?version=${entry.version}`}>
            <Line text={title ?? id} />
          </a>
        ) : typeof entry.data.hash === 'string' ? (
          <a href={`/policies?bundle=${entry.data.hash}`}>{entry.data.hash.slice(0, 12)}</a>
        ) : (
          <Line text={subject(entry) || id} />
        )}
      </span>
      <button type="button" class="plain event-more" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        {entry.event}
      </button>
      {isOpen && (
        <div class="event-data">
          <p>
            Event {entry.version} of <code>{id}</code>, written by <b>{entry.service}</b>
            {entry.hash && (
              <>
                , hash <code>{entry.hash}</code>
              </>
            )}
          </p>
          <Raw value={entry.data} />
        </div>
      )}
    </li>
  );
});

/** The subject of an event that belongs to no execution. */
function subject({ event, data }: HistoryEvent): string {
  if (event === 'budget.updated') return budgetName(data);
  const name =
    data.key ?? data.skillKey ?? data.about ?? data.principalId ?? (data.limit as JsonObject | undefined)?.of;
  return [name, data.version].filter((part) => typeof part === 'string').join(' ');
}

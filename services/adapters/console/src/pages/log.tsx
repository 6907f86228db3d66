import { memo } from 'preact/compat';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { executionsById } from '../api/activity';
import { address, may } from '../api/client';
import { latestEvents } from '../api/event-log';
import { eventOf, follow } from '../api/feed';
import type { JsonObject } from '../api/json';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { CallSummary, FeedEvent } from '../api/types';
import { budgetName } from '../model/budget';
import { plainText } from '../model/call';
import { EXPORT_ROWS_MAX } from '../model/csv';
import { describeEvent, eventTone } from '../model/event-text';
import { fromFeedEvent, type HistoryEvent } from '../model/history';
import { RequestTitle } from '../parts/call';
import { absoluteLink, ExportButton } from '../parts/export-button';
import { EmptyState, Skeleton, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { StatusIcon } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { Line } from '../parts/untrusted-text';
import { useSummaries } from '../parts/use-summaries';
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
      'execution.step.answered',
      'execution.cancel.requested',
      'execution.paused',
      'execution.resumed',
      'execution.retry.requested',
      'execution.step.resolved',
    ],
  },
  steps: { name: 'Calls', types: ['execution.step.*', 'execution.batch.*'] },
  ends: { name: 'Outcomes', types: ['execution.completed', 'execution.failed', 'plan.rejected'] },
  rules: { name: 'Tools and rules', types: ['skill.*', 'policy.*'], grant: 'skill.read' },
  principals: { name: 'Users and agents', types: ['principal.*'], grant: 'principal.read' },
  budgets: { name: 'Budgets and limits', types: ['budget.*'], grant: 'execution.read' },
  incidents: { name: 'Incidents', types: ['incident.*'], grant: 'execution.read' },
};

/** The number of events loaded initially, and with each request for older events. */
const INITIAL_EVENTS = 300;
const MORE = 1000;
/** Stored events are considered fully read after this much silence, even without confirmation. */
const QUIET_MS = 2000;
const PART = 50;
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
      <PageHeader
        title="Event log"
        description={`${may('execution.read') ? 'All events in this workspace' : 'The events of the calls that you requested or decide'}, exactly as stored.`}
        actions={<ExportButton name="events" rows={(signal) => exportedEvents(KINDS[chosen], signal)} />}
      />
      <nav class="views" aria-label="Filter by event type">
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
      setEvents((before) =>
        [...before, ...found.toReversed()].sort((a, b) => Date.parse(b.time) - Date.parse(a.time)),
      );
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
  const summaries = useSummaries(
    useMemo(() => events.filter(isOfExecution).map(({ correlationid }) => correlationid), [events]),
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
            <Entry key={event.id} event={event} summary={summaries.get(event.correlationid)} />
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

const Entry = memo(({ event, summary }: { event: FeedEvent; summary: CallSummary | undefined }) => {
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
            {summary ? <RequestTitle summary={summary} /> : <Line text={id} />}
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

async function exportedEvents(kind: Kind | undefined, signal: AbortSignal) {
  // One more event than the limit lets the export report that it is incomplete.
  const events = await latestEvents(kind?.types, EXPORT_ROWS_MAX + 1, signal);
  const ids = new Set(events.filter(isOfExecution).map(({ correlationid }) => correlationid));
  const executions = await executionsById([...ids], {}, signal);
  const titles = new Map(
    executions.map(({ executionId, summary }) => [executionId, summary && plainText(summary.title)]),
  );
  return events.map((event) => {
    const entry = fromFeedEvent(event, 'received');
    const id = event.correlationid;
    return {
      Time: new Date(entry.at),
      By: entry.actorId,
      Event: describeEvent(entry),
      About: titles.get(id) ?? (subject(entry) || id),
      Step: entry.stepId,
      Type: entry.event,
      Link: ids.has(id) ? absoluteLink(`/executions/${id}?version=${entry.version}`) : undefined,
    };
  });
}

import { useState } from 'preact/hooks';
import { ApiError, errorMessage, get, may, post } from '../api/client';
import { eventOf, follow } from '../api/feed';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { FeedEvent, Incident, Output } from '../api/types';
import { sentenceCase } from '../model/labels';
import { Dialog, FormFooter } from '../parts/dialog';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { StatusIcon } from '../parts/status-icon';
import { Age, Timestamp } from '../parts/time';
import { Message, UntrustedText } from '../parts/untrusted-text';
import { useLocation, withQuery } from '../router';

type List = Output<'incident.list'>;

const PAGE = 100;
const REFRESH_MS = 500;

export function Incidents() {
  const url = useLocation();
  const isAll = url.searchParams.has('all');
  const [count, setCount] = useState(PAGE);
  const [chosen, choose] = useState<Incident>();
  const status = isAll ? null : 'open';
  const { value, error, isLoading, reload } = useLoad(`${status} ${count}`, async (signal): Promise<List> => {
    try {
      const query = { status, limit: Math.min(count, 500), atLeast: feedPosition() };
      return await get<'incident.list'>('/v1/incidents', query, signal);
    } catch (error) {
      if (!(error instanceof ApiError) || ![404, 405].includes(error.status)) throw error;
      // Older servers have no list endpoint, but their log contains every incident.
      const items = await fromLog(signal);
      const open = items.filter((one) => one.status === 'open');
      return { items: isAll ? items : open, total: items.length, open: open.length };
    }
  });
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.incident.')) && soon(),
    restart: (position) => value && value.position !== position && soon(),
  });
  const items = value?.items ?? [];
  return (
    <>
      <div class="page-head">
        <h1>Incidents</h1>
        <nav class="choice" aria-label="Filter by status">
          <a href={withQuery(url, { all: null })} aria-current={isAll ? undefined : 'true'}>
            Open{value?.open ? ` ${value.open.toLocaleString('en')}` : ''}
          </a>
          <a href={withQuery(url, { all: '1' })} aria-current={isAll ? 'true' : undefined}>
            All
          </a>
        </nav>
      </div>
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={3} />}
      {value && items.length === 0 && (
        <EmptyState title={isAll ? 'No incidents yet' : 'No open incidents'}>
          All messages were readable, and all event histories are consistent.
        </EmptyState>
      )}
      <ul class="incidents">
        {items.map((incident) => (
          <Row key={incident.incidentId} incident={incident} choose={choose} />
        ))}
      </ul>
      {value?.nextCursor && count < 500 && (
        <button type="button" class="more" onClick={() => setCount(count + PAGE)}>
          Show more
        </button>
      )}
      {chosen && <Resolve incident={chosen} close={() => choose(undefined)} refresh={reload} />}
    </>
  );
}

function Row({ incident, choose }: { incident: Incident; choose: (incident: Incident) => void }) {
  const isOpen = incident.status === 'open';
  return (
    <li class={isOpen ? undefined : 'over'} data-row tabIndex={-1}>
      <StatusIcon tone={isOpen ? 'failed' : 'done'} size={20} />
      <div>
        <h2>{incident.code.replaceAll('_', ' ').toLowerCase()}</h2>
        <p>
          <Message text={sentenceCase(incident.cause)} />
        </p>
        {isOpen && incident.advice && (
          <p class="advice">
            <Message text={incident.advice} />
          </p>
        )}
        <p class="facts">
          <About incident={incident} />
          <span>
            reported by <b>{incident.service}</b>
          </span>
          <span>
            <Timestamp at={incident.raisedAt} />, <Age at={incident.raisedAt} /> ago
          </span>
          {incident.resolvedAt && (
            <span>
              resolved by <b>{incident.resolvedBy}</b>, <Timestamp at={incident.resolvedAt} />
              {incident.reason && (
                <>
                  : <UntrustedText text={incident.reason} length={200} />
                </>
              )}
            </span>
          )}
        </p>
      </div>
      {isOpen && may('incident.resolve') && (
        <button type="button" onClick={() => choose(incident)}>
          Resolve incident…
        </button>
      )}
    </li>
  );
}

function About({ incident: { about, executionId } }: { incident: Incident }) {
  const id = executionId ?? /\/execution\/([^/]+)$/.exec(about)?.[1];
  return <span>affects {id ? <a href={`/executions/${id}`}>{id}</a> : <code>{about}</code>}</span>;
}

function Resolve({
  incident,
  close,
  refresh,
}: {
  incident: Incident;
  close: () => void;
  refresh: () => void;
}) {
  const [reason, setReason] = useState('');
  const [failure, setFailure] = useState('');
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const body = reason.trim() ? { reason: reason.trim() } : {};
      await post(`/v1/incidents/${incident.incidentId}/resolve`, body);
      refresh();
      close();
    } catch (error) {
      setFailure(errorMessage(error));
      setBusy(false);
    }
  };
  return (
    <Dialog title="Resolve this incident?" close={close}>
      <form onSubmit={send}>
        <p>
          If the problem persists, a new incident is raised automatically. Other incidents with the same cause
          are also resolved.
        </p>
        <label class="field">
          Action taken (optional)
          <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
        </label>
        <FormFooter close={close} failure={failure} isDisabled={isBusy}>
          Resolve incident
        </FormFooter>
      </form>
    </Dialog>
  );
}

/** The log is considered fully read after this long without an event. */
const QUIET_MS = 1200;

function fromLog(signal: AbortSignal): Promise<Incident[]> {
  return new Promise((resolve) => {
    const found = new Map<string, Incident>();
    let timer: ReturnType<typeof setTimeout>;
    const end = () => {
      stop();
      resolve([...found.values()].reverse());
    };
    const stop = follow('/v1/events?type=incident.*', {
      after: 'v1',
      onEvents: ({ events }) => {
        clearTimeout(timer);
        timer = setTimeout(end, QUIET_MS);
        for (const event of events.map(eventOf)) {
          found.set(event.correlationid, folded(found.get(event.correlationid), event));
        }
      },
    });
    signal.addEventListener('abort', end);
  });
}

function folded(before: Incident | undefined, { type, data, time, correlationid }: FeedEvent): Incident {
  if (type.endsWith('incident.raised') || !before) {
    return {
      incidentId: correlationid,
      status: 'open',
      code: String(data.code ?? 'unknown'),
      cause: String(data.cause ?? ''),
      about: String(data.about ?? ''),
      advice: '',
      service: String(data.service ?? ''),
      raisedAt: time,
    };
  }
  const by = (data.by as { id?: string } | undefined)?.id ?? '';
  const reason = data.reason === undefined ? undefined : String(data.reason);
  return { ...before, status: 'resolved', resolvedAt: time, resolvedBy: by, reason };
}

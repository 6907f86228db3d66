import { useState } from 'preact/hooks';
import { get, may, Problem, post, wordsOf } from '../api/client';
import { eventOf, follow } from '../api/feed';
import { reached, useFeed } from '../api/shared';
import type { FeedEvent, Incident, Page } from '../api/types';
import { sentenceCase } from '../model/words';
import { Dialog, FormEnd } from '../parts/dialog';
import { Empty, Trouble, useLoad, useThrottled, Waiting } from '../parts/load';
import { Message, Said } from '../parts/said';
import { Signal } from '../parts/signal';
import { Age, When } from '../parts/time';
import { useLocation, withQuery } from '../router';

interface List extends Page<Incident> {
  open?: number;
}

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
      const query = { status, limit: Math.min(count, 500), atLeast: reached() };
      return await get<List>('/v1/incidents', query, signal);
    } catch (error) {
      if (!(error instanceof Problem) || ![404, 405].includes(error.status)) throw error;
      // An older server has no list, but its log has them all.
      const items = await fromLog(signal);
      const open = items.filter((one) => one.status === 'open');
      return { items: isAll ? items : open, total: items.length, open: open.length };
    }
  });
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    take: (events) => events.some(({ type }) => type.includes('.incident.')) && soon(),
    restart: (position) => value && value.position !== position && soon(),
  });
  const items = value?.items ?? [];
  return (
    <>
      <div class="page-head">
        <h1>Incidents</h1>
        <nav class="choice" aria-label="Which">
          <a href={withQuery(url, { all: null })} aria-current={isAll ? undefined : 'true'}>
            Open{value?.open ? ` ${value.open.toLocaleString('en')}` : ''}
          </a>
          <a href={withQuery(url, { all: '1' })} aria-current={isAll ? 'true' : undefined}>
            All
          </a>
        </nav>
      </div>
      {error !== undefined && !isLoading && <Trouble error={error} retry={reload} />}
      {!value && isLoading && <Waiting rows={3} />}
      {value && items.length === 0 && (
        <Empty title={isAll ? 'No incident yet' : 'No open incident'}>
          Everything that was sent could be read, and every history holds together.
        </Empty>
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
      {chosen && <Resolve incident={chosen} close={() => choose(undefined)} again={reload} />}
    </>
  );
}

function Row({ incident, choose }: { incident: Incident; choose: (incident: Incident) => void }) {
  const isOpen = incident.status === 'open';
  return (
    <li class={isOpen ? undefined : 'over'} data-row tabIndex={-1}>
      <Signal tone={isOpen ? 'failed' : 'done'} size={20} />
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
            told by <b>{incident.service}</b>
          </span>
          <span>
            <When at={incident.raisedAt} />, <Age at={incident.raisedAt} /> ago
          </span>
          {incident.resolvedAt && (
            <span>
              resolved by <b>{incident.resolvedBy}</b>, <When at={incident.resolvedAt} />
              {incident.reason && (
                <>
                  : <Said text={incident.reason} length={200} />
                </>
              )}
            </span>
          )}
        </p>
      </div>
      {isOpen && may('incident.resolve') && (
        <button type="button" onClick={() => choose(incident)}>
          Resolve…
        </button>
      )}
    </li>
  );
}

function About({ incident: { about, executionId } }: { incident: Incident }) {
  const id = executionId ?? /\/execution\/([^/]+)$/.exec(about)?.[1];
  return <span>about {id ? <a href={`/executions/${id}`}>{id}</a> : <code>{about}</code>}</span>;
}

function Resolve({ incident, close, again }: { incident: Incident; close: () => void; again: () => void }) {
  const [reason, setReason] = useState('');
  const [trouble, setTrouble] = useState('');
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const body = reason.trim() ? { reason: reason.trim() } : {};
      await post(`/v1/incidents/${incident.incidentId}/resolve`, body);
      again();
      close();
    } catch (error) {
      setTrouble(wordsOf(error));
      setBusy(false);
    }
  };
  return (
    <Dialog title="Is this resolved?" close={close}>
      <form onSubmit={send}>
        <p>
          The services look at it again. If the fault is still there, a new incident tells so. Others with the
          same cause are resolved too.
        </p>
        <label class="field">
          What was done, for the record
          <input value={reason} maxLength={500} onInput={(event) => setReason(event.currentTarget.value)} />
        </label>
        <FormEnd close={close} trouble={trouble} isOff={isBusy}>
          Resolve it
        </FormEnd>
      </form>
    </Dialog>
  );
}

/** A log without news for this time has told everything. */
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
      take: ({ events }) => {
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
      service: String(data.service ?? ''),
      raisedAt: time,
    };
  }
  const by = (data.by as { id?: string } | undefined)?.id ?? '';
  const reason = data.reason === undefined ? null : String(data.reason);
  return { ...before, status: 'resolved', resolvedAt: time, resolvedBy: by, reason };
}

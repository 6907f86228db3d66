import { useState } from 'preact/hooks';
import { errorMessage, get, may, post } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { CallSummary, Incident } from '../api/types';
import { callLink } from '../model/call';
import { incidentHeadline } from '../model/incident';
import { sentenceCase } from '../model/labels';
import { DialogSubject, RequestTitle } from '../parts/call';
import { Dialog, FormFooter } from '../parts/dialog';
import { absoluteLink, ExportButton } from '../parts/export-button';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { StatusIcon } from '../parts/status-icon';
import { Age, Timestamp } from '../parts/time';
import { Message, UntrustedText } from '../parts/untrusted-text';
import { useSummaries } from '../parts/use-summaries';
import { WhoCan } from '../parts/who-can';
import { useLocation, withQuery } from '../router';
import '../styles/story.css';

const PAGE_MAX = 500;
const PAGE = 100;
const REFRESH_MS = 500;

export function Incidents() {
  const url = useLocation();
  const isAll = url.searchParams.has('all');
  const [count, setCount] = useState(PAGE);
  const [chosen, choose] = useState<Incident>();
  const status = isAll ? null : 'open';
  const { value, error, isLoading, reload } = useLoad(`${status} ${count}`, (signal) =>
    get<'incident.list'>('/v1/incidents', { status, limit: count, atLeast: feedPosition() }, signal),
  );
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.incident.')) && soon(),
    restart: (position) => value && value.position !== position && soon(),
  });
  const items = value?.items ?? [];
  const summaries = useSummaries(items.flatMap((incident) => executionOf(incident) ?? []));
  return (
    <>
      <PageHeader
        title="Incidents"
        description="Problems that the control plane cannot repair without an operator."
        actions={
          <>
            <WhoCan grant="incident.resolve" to="resolve incidents" />
            <nav class="choice" aria-label="Filter by status">
              <a href={withQuery(url, { all: null })} aria-current={isAll ? undefined : 'true'}>
                Open{value?.open ? ` ${value.open.toLocaleString('en')}` : ''}
              </a>
              <a href={withQuery(url, { all: '1' })} aria-current={isAll ? 'true' : undefined}>
                All
              </a>
            </nav>
            <ExportButton name="incidents" rows={(signal) => exportedIncidents(status, signal)} />
          </>
        }
      />
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={3} />}
      {value && items.length === 0 && (
        <EmptyState title={isAll ? 'No incidents yet' : 'No open incidents'}>
          All messages were readable, and all event histories are consistent.
        </EmptyState>
      )}
      <ul class="records" aria-label="Incidents">
        {items.map((incident) => (
          <Row
            key={incident.incidentId}
            incident={incident}
            summary={summaries.get(executionOf(incident) ?? '')}
            choose={choose}
          />
        ))}
      </ul>
      {value?.nextCursor && count < PAGE_MAX && (
        <button type="button" class="more" onClick={() => setCount(count + PAGE)}>
          Show more
        </button>
      )}
      {chosen && <Resolve incident={chosen} close={() => choose(undefined)} refresh={reload} />}
    </>
  );
}

interface RowProps {
  incident: Incident;
  /** The affected execution. */
  summary: CallSummary | undefined;
  choose: (incident: Incident) => void;
}

function Row({ incident, summary, choose }: RowProps) {
  const isOpen = incident.status === 'open';
  const executionId = executionOf(incident);
  return (
    <li data-row tabIndex={-1}>
      <StatusIcon tone={isOpen ? 'failed' : 'done'} />
      <div>
        <h2>{incidentHeadline(incident.code)}</h2>
        {executionId && (
          <p>
            <a href={callLink(executionId)}>
              {summary ? <RequestTitle summary={summary} /> : 'View the affected request'}
            </a>
          </p>
        )}
        {isOpen && incident.advice && (
          <p>
            <b>What to do:</b> <Message text={incident.advice} />
          </p>
        )}
        <p class="facts">
          <span>
            <Timestamp at={incident.raisedAt} />, <Age at={incident.raisedAt} /> ago
          </span>
          {incident.resolvedAt && (
            <span>
              Resolved by <b>{incident.resolvedBy}</b>, <Timestamp at={incident.resolvedAt} />
              {incident.reason && (
                <>
                  : <UntrustedText text={incident.reason} length={200} />
                </>
              )}
            </span>
          )}
        </p>
        <details>
          <summary>More details</summary>
          <p>
            <Message text={sentenceCase(incident.cause)} />
          </p>
          <p>
            <code>{incident.code}</code> about <code>{incident.about}</code>, reported by {incident.service}
          </p>
        </details>
      </div>
      {isOpen && may('incident.resolve') && (
        <button type="button" onClick={() => choose(incident)}>
          Resolve incident…
        </button>
      )}
    </li>
  );
}

const executionOf = ({ about, executionId }: Incident) =>
  executionId ?? /\/execution\/([^/]+)$/.exec(about)?.[1];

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
        <DialogSubject>{incidentHeadline(incident.code)}</DialogSubject>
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

async function* exportedIncidents(status: string | null, signal: AbortSignal) {
  let cursor: string | undefined;
  do {
    const page = await get<'incident.list'>('/v1/incidents', { status, cursor, limit: PAGE_MAX }, signal);
    yield* page.items.map((incident) => {
      const executionId = executionOf(incident);
      return {
        Raised: new Date(incident.raisedAt),
        Incident: incidentHeadline(incident.code),
        Cause: incident.cause,
        Code: incident.code,
        Service: incident.service,
        Affects: executionId ? absoluteLink(callLink(executionId)) : incident.about,
        Status: incident.status,
        Resolved: incident.resolvedAt && new Date(incident.resolvedAt),
        'Resolved by': incident.resolvedBy,
        'Action taken': incident.reason,
      };
    });
    cursor = page.nextCursor;
  } while (cursor);
}

import { useState } from 'preact/hooks';
import { ApiError, errorMessage, get, may, mayOwn, post } from '../api/client';
import { allPages } from '../api/invoke';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { CallSummary, Schedule } from '../api/types';
import { OUTCOME_TONES } from '../model/call';
import { Dialog, FormFooter } from '../parts/dialog';
import { ExportButton } from '../parts/export-button';
import { lazy } from '../parts/lazy';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { StatusIcon } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { UntrustedText } from '../parts/untrusted-text';
import { useSummaries } from '../parts/use-summaries';
import { WhoCan } from '../parts/who-can';
import { useLocation, withQuery } from '../router';
import '../styles/schedules.css';

const REFRESH_MS = 1000;
/** The server's maximum page size. */
const COUNT_MAX = 500;

const NewSchedule = lazy(async () => (await import('./new-schedule')).NewSchedule);

export function Schedules() {
  return useLocation().pathname === '/schedules/new' && may('schedule.create') ? <NewSchedule /> : <List />;
}

function List() {
  const url = useLocation();
  const isAll = url.searchParams.has('all');
  const [chosen, choose] = useState<Schedule>();
  const { value, error, isLoading, reload } = useLoad(`schedules ${isAll}`, async (signal) => {
    try {
      const query = { includeDisabled: isAll || null, limit: COUNT_MAX, atLeast: feedPosition() };
      return await get<'schedule.list'>('/v1/schedule.list', query, signal);
    } catch (error) {
      // Older servers have no schedules.
      if (!(error instanceof ApiError) || ![404, 405].includes(error.status)) throw error;
      return { items: [], total: 0 };
    }
  });
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) =>
      events.some(({ type }) => /\.(schedule\.|intent\.received|execution\.(completed|failed))/.test(type)) &&
      soon(),
    restart: (position) => value && value.position !== position && soon(),
  });
  const items = value?.items ?? [];
  const runs = items.flatMap(({ lastRun }) => lastRun ?? []);
  const summaries = useSummaries(
    runs.map((run) => run.executionId),
    runs.map((run) => run.status).join(),
  );
  return (
    <>
      <PageHeader
        title="Schedules"
        actions={
          <>
            <nav class="choice" aria-label="Filter by status">
              <a href={withQuery(url, { all: null })} aria-current={isAll ? undefined : 'true'}>
                Enabled
              </a>
              <a href={withQuery(url, { all: '1' })} aria-current={isAll ? 'true' : undefined}>
                All
              </a>
            </nav>
            <ExportButton name="schedules" rows={(signal) => exportedSchedules(isAll, signal)} />
            <WhoCan grant="schedule.create" to="create schedules" />
            {may('schedule.create') && (
              <a class="button main" href="/schedules/new">
                New schedule
              </a>
            )}
          </>
        }
      />
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={3} />}
      {value && items.length === 0 && (
        <EmptyState title="No schedules">
          A schedule runs a call at recurring times, such as every Monday morning.
        </EmptyState>
      )}
      <ul class="schedules">
        {items.map((schedule) => (
          <Row
            key={schedule.scheduleId}
            schedule={schedule}
            last={summaries.get(schedule.lastRun?.executionId ?? '')}
            choose={choose}
          />
        ))}
      </ul>
      {chosen && <Disable schedule={chosen} close={() => choose(undefined)} refresh={reload} />}
    </>
  );
}

function Row({
  schedule,
  last,
  choose,
}: {
  schedule: Schedule;
  last: CallSummary | undefined;
  choose: (schedule: Schedule) => void;
}) {
  const { scheduleId, next, lastRun, disabledAt } = schedule;
  return (
    <li class={disabledAt ? 'over' : undefined} data-row tabIndex={-1}>
      <StatusIcon tone={last ? OUTCOME_TONES[last.outcome] : 'idle'} size={20} />
      <div>
        <h2>{scheduleId}</h2>
        <p>
          <UntrustedText text={schedule.text} length={200} />
        </p>
        <p class="facts">
          <span>
            <code>{schedule.cron}</code> in {schedule.timeZone}
          </span>
          {next[0] && (
            <span>
              next run <Timestamp at={next[0]} />
              {next[1] && (
                <>
                  , then <Timestamp at={next[1]} />
                </>
              )}
            </span>
          )}
          {lastRun && (
            <span>
              last run{' '}
              <a href={`/executions/${lastRun.executionId}`}>
                <Timestamp at={lastRun.at} />
              </a>
              {last && `: ${last.outcomeText}`}
            </span>
          )}
          <span>
            owned by <b>{schedule.owner}</b>
            {schedule.ownerRevoked && !disabledAt && ', who has been revoked: runs are skipped'}
          </span>
          {mayOwn('execution.read') && (
            <a href={`/executions?schedule=${encodeURIComponent(scheduleId)}`}>View all runs</a>
          )}
          {disabledAt && (
            <span>
              disabled by <b>{schedule.disabledBy}</b>, <Timestamp at={disabledAt} />
              {schedule.disabledBecause && (
                <>
                  : <UntrustedText text={schedule.disabledBecause} length={200} />
                </>
              )}
            </span>
          )}
        </p>
      </div>
      {!disabledAt && mayOwn('schedule.disable') && (
        <button type="button" onClick={() => choose(schedule)}>
          Disable schedule…
        </button>
      )}
    </li>
  );
}

function Disable({
  schedule,
  close,
  refresh,
}: {
  schedule: Schedule;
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
      const because = reason.trim() ? { reason: reason.trim() } : {};
      await post('/v1/schedule.disable', { scheduleId: schedule.scheduleId, ...because });
      refresh();
      close();
    } catch (error) {
      setFailure(errorMessage(error));
      setBusy(false);
    }
  };
  return (
    <Dialog title={`Disable ${schedule.scheduleId}?`} close={close}>
      <form onSubmit={send}>
        <p>The schedule starts no further runs. A run that is in progress continues.</p>
        <label class="field">
          Reason (optional)
          <input value={reason} maxLength={1000} onInput={(event) => setReason(event.currentTarget.value)} />
        </label>
        <FormFooter close={close} failure={failure} isDisabled={isBusy}>
          Disable schedule
        </FormFooter>
      </form>
    </Dialog>
  );
}

async function exportedSchedules(includeDisabled: boolean, signal: AbortSignal) {
  const pages = await allPages('schedule.list', { includeDisabled, limit: COUNT_MAX }, signal);
  return pages
    .flatMap(({ items }) => items)
    .map((schedule) => ({
      Schedule: schedule.scheduleId,
      Request: schedule.text,
      Cron: schedule.cron,
      'Time zone': schedule.timeZone,
      Owner: schedule.owner,
      'Next run': schedule.next[0] && new Date(schedule.next[0]),
      'Last run': schedule.lastRun && new Date(schedule.lastRun.at),
      'Disabled by': schedule.disabledBy,
    }));
}

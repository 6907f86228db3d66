import { useState } from 'preact/hooks';
import { get, may, Problem, post, wordsOf } from '../api/client';
import { reached, useFeed } from '../api/shared';
import type { Page, Schedule } from '../api/types';
import { standing } from '../model/words';
import { Dialog, FormEnd } from '../parts/dialog';
import { Empty, Trouble, useLoad, useThrottled, Waiting } from '../parts/load';
import { Said } from '../parts/said';
import { Signal } from '../parts/signal';
import { When } from '../parts/time';
import { useLocation, withQuery } from '../router';

const REFRESH_MS = 1000;
/** The most that a server lists at once. */
const COUNT_MAX = 500;

export function Schedules() {
  const url = useLocation();
  const isAll = url.searchParams.has('all');
  const [chosen, choose] = useState<Schedule>();
  const { value, error, isLoading, reload } = useLoad(`schedules ${isAll}`, async (signal) => {
    try {
      const query = { includeDisabled: isAll || null, limit: COUNT_MAX, atLeast: reached() };
      return await get<Page<Schedule>>('/v1/schedule.list', query, signal);
    } catch (error) {
      // Older servers have no schedules.
      if (!(error instanceof Problem) || ![404, 405].includes(error.status)) throw error;
      return { items: [], total: 0 };
    }
  });
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    take: (events) =>
      events.some(({ type }) => /\.(schedule\.|intent\.received|execution\.(completed|failed))/.test(type)) &&
      soon(),
    restart: (position) => value && value.position !== position && soon(),
  });
  const items = value?.items ?? [];
  return (
    <>
      <div class="page-head">
        <h1>Schedules</h1>
        <nav class="choice" aria-label="Which">
          <a href={withQuery(url, { all: null })} aria-current={isAll ? undefined : 'true'}>
            In use
          </a>
          <a href={withQuery(url, { all: '1' })} aria-current={isAll ? 'true' : undefined}>
            All
          </a>
        </nav>
      </div>
      {error !== undefined && !isLoading && <Trouble error={error} retry={reload} />}
      {!value && isLoading && <Waiting rows={3} />}
      {value && items.length === 0 && (
        <Empty title="Nothing is scheduled">
          <code>controlplane schedule create</code> has something asked for at set times.
        </Empty>
      )}
      <ul class="incidents schedules">
        {items.map((schedule) => (
          <Row key={schedule.scheduleId} schedule={schedule} choose={choose} />
        ))}
      </ul>
      {chosen && <Disable schedule={chosen} close={() => choose(undefined)} again={reload} />}
    </>
  );
}

function Row({ schedule, choose }: { schedule: Schedule; choose: (schedule: Schedule) => void }) {
  const { scheduleId, next, lastRun, disabledAt } = schedule;
  const last = lastRun && standing(lastRun);
  return (
    <li class={disabledAt ? 'over' : undefined} data-row tabIndex={-1}>
      <Signal tone={last?.tone ?? 'idle'} size={20} />
      <div>
        <h2>{scheduleId}</h2>
        <p>
          <Said text={schedule.text} length={200} />
        </p>
        <p class="facts">
          <span>
            <code>{schedule.cron}</code> in {schedule.timeZone}
          </span>
          {next[0] && (
            <span>
              next <When at={next[0]} />
              {next[1] && (
                <>
                  , then <When at={next[1]} />
                </>
              )}
            </span>
          )}
          {lastRun && last && (
            <span>
              last{' '}
              <a href={`/executions/${lastRun.executionId}`}>
                <When at={lastRun.at} />
              </a>
              : {last.word.toLowerCase()}
            </span>
          )}
          <span>
            of <b>{schedule.owner}</b>
          </span>
          {may('execution.read') && (
            <a href={`/executions?schedule=${encodeURIComponent(scheduleId)}`}>all its runs</a>
          )}
          {disabledAt && (
            <span>
              disabled by <b>{schedule.disabledBy}</b>, <When at={disabledAt} />
              {schedule.disabledBecause && (
                <>
                  : <Said text={schedule.disabledBecause} length={200} />
                </>
              )}
            </span>
          )}
        </p>
      </div>
      {!disabledAt && may('schedule.disable') && (
        <button type="button" onClick={() => choose(schedule)}>
          Disable…
        </button>
      )}
    </li>
  );
}

function Disable({ schedule, close, again }: { schedule: Schedule; close: () => void; again: () => void }) {
  const [reason, setReason] = useState('');
  const [trouble, setTrouble] = useState('');
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const because = reason.trim() ? { reason: reason.trim() } : {};
      await post('/v1/schedule.disable', { scheduleId: schedule.scheduleId, ...because });
      again();
      close();
    } catch (error) {
      setTrouble(wordsOf(error));
      setBusy(false);
    }
  };
  return (
    <Dialog title={`Disable ${schedule.scheduleId}?`} close={close}>
      <form onSubmit={send}>
        <p>Nothing more is asked for. A run that is under way goes on.</p>
        <label class="field">
          Why, for the record
          <input value={reason} maxLength={1000} onInput={(event) => setReason(event.currentTarget.value)} />
        </label>
        <FormEnd close={close} trouble={trouble} isOff={isBusy}>
          Disable it
        </FormEnd>
      </form>
    </Dialog>
  );
}

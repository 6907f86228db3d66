import { memo } from 'preact/compat';
import { useMemo, useState } from 'preact/hooks';
import { describeEvent, eventTone } from '../model/event-text';
import { type HistoryEvent, mentions } from '../model/history';
import { duration } from '../model/time';
import { StatusIcon } from './status-icon';
import { Timestamp } from './time';
import { Raw } from './value';

/** The number of events displayed initially, and added on each request. */
const SHOWN = 300;

interface Props {
  events: readonly HistoryEvent[];
  version: number;
  choose: (version: number) => void;
}

export function Events({ events, version, choose }: Props) {
  const [search, setSearch] = useState('');
  const [count, setCount] = useState(SHOWN);
  const found = useMemo(
    () => (search.trim() ? events.filter((entry) => mentions(entry, search.trim())) : events),
    [events, search],
  );
  const first = events[0]?.version ?? 1;
  return (
    <section class="events" aria-labelledby="events">
      <header>
        <h2 id="events">Events</h2>
        <input
          type="search"
          placeholder="Search events"
          aria-label="Search events"
          value={search}
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
      </header>
      <ol>
        {found.slice(0, count).map((entry) => (
          <Event
            key={entry.version}
            entry={entry}
            before={events[entry.version - first - 1]?.at}
            when={entry.version === version ? 'now' : entry.version > version ? 'later' : 'before'}
            choose={choose}
          />
        ))}
      </ol>
      {found.length === 0 && <p class="quiet">No matching events.</p>}
      {found.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + SHOWN)}>
          Show more ({(found.length - count).toLocaleString('en')} remaining)
        </button>
      )}
    </section>
  );
}

interface EventProps {
  entry: HistoryEvent;
  before: number | undefined;
  when: 'before' | 'now' | 'later';
  choose: (version: number) => void;
}

const Event = memo(({ entry, before, when, choose }: EventProps) => {
  const [isOpen, open] = useState(false);
  const gap = before === undefined ? 0 : entry.at - before;
  return (
    <li class={`event event-${when}`}>
      <button
        type="button"
        class="event-version"
        onClick={() => choose(entry.version)}
        aria-current={when === 'now' ? 'true' : undefined}
        aria-label={`Show the state after event ${entry.version}`}
      >
        {entry.version}
      </button>
      <span class="time">
        <Timestamp at={entry.at} />
      </span>
      <span class="gap">{gap > 0 && `+${duration(gap)}`}</span>
      <StatusIcon tone={eventTone(entry)} size={14} />
      <span class="event-what">
        {entry.stepId && <bdi class="event-step">{entry.stepId}</bdi>}
        {entry.actorId && <b>{entry.actorId} </b>}
        {describeEvent(entry)}
      </span>
      <button type="button" class="plain event-more" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        {entry.event}
      </button>
      {isOpen && (
        <div class="event-data">
          <p>
            Written by <b>{entry.service}</b>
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

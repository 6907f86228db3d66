import { memo } from 'preact/compat';
import { useMemo, useState } from 'preact/hooks';
import { type Moment, mentions } from '../model/history';
import { duration } from '../model/time';
import { eventTone, happening } from '../model/words';
import { Signal } from './signal';
import { When } from './time';
import { Raw } from './value';

/** The events that are listed at once. */
const SHOWN = 300;

interface Props {
  moments: readonly Moment[];
  version: number;
  choose: (version: number) => void;
}

export function Events({ moments, version, choose }: Props) {
  const [words, setWords] = useState('');
  const [count, setCount] = useState(SHOWN);
  const found = useMemo(
    () => (words.trim() ? moments.filter((moment) => mentions(moment, words.trim())) : moments),
    [moments, words],
  );
  const first = moments[0]?.version ?? 1;
  return (
    <section class="events" aria-labelledby="events">
      <header>
        <h2 id="events">Events</h2>
        <input
          type="search"
          placeholder="Search events"
          aria-label="Search events"
          value={words}
          onInput={(event) => setWords(event.currentTarget.value)}
        />
      </header>
      <ol>
        {found.slice(0, count).map((moment) => (
          <Event
            key={moment.version}
            moment={moment}
            before={moments[moment.version - first - 1]?.at}
            when={moment.version === version ? 'now' : moment.version > version ? 'later' : 'before'}
            choose={choose}
          />
        ))}
      </ol>
      {found.length === 0 && <p class="quiet">No event mentions this.</p>}
      {found.length > count && (
        <button type="button" class="more" onClick={() => setCount(found.length)}>
          Show all {found.length.toLocaleString('en')}
        </button>
      )}
    </section>
  );
}

interface EventProps {
  moment: Moment;
  before: number | undefined;
  when: 'before' | 'now' | 'later';
  choose: (version: number) => void;
}

const Event = memo(({ moment, before, when, choose }: EventProps) => {
  const [isOpen, open] = useState(false);
  const gap = before === undefined ? 0 : moment.at - before;
  return (
    <li class={`event event-${when}`}>
      <button
        type="button"
        class="event-version"
        onClick={() => choose(moment.version)}
        aria-current={when === 'now' ? 'true' : undefined}
        aria-label={`Show the state after event ${moment.version}`}
      >
        {moment.version}
      </button>
      <span class="time">
        <When at={moment.at} />
      </span>
      <span class="gap">{gap > 0 && `+${duration(gap)}`}</span>
      <Signal tone={eventTone(moment)} size={14} />
      <span class="event-what">
        {moment.stepId && <bdi class="event-step">{moment.stepId}</bdi>}
        {moment.actorId && <b>{moment.actorId} </b>}
        {happening(moment)}
      </span>
      <button type="button" class="plain event-more" aria-expanded={isOpen} onClick={() => open(!isOpen)}>
        {moment.event}
      </button>
      {isOpen && (
        <div class="event-data">
          <p>
            Written by <b>{moment.service}</b>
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

import { useEffect, useState } from 'preact/hooks';
import type { HistoryEvent } from '../../model/history';

const PLAY_MS = 6000;

/** Plays the history automatically, or steps through it one event at a time. */
export function Player({
  events,
  version,
  choose,
}: {
  events: readonly HistoryEvent[];
  version: number;
  choose: (version: number) => void;
}) {
  const [isPlaying, setPlaying] = useState(false);
  const index = events.findIndex((entry) => entry.version === version);
  const to = (at: number) => {
    const entry = events[at];
    if (entry) choose(entry.version);
  };
  useEffect(() => {
    if (!isPlaying) return;
    if (index >= events.length - 1) {
      setPlaying(false);
      return;
    }
    // Long histories advance several events per frame, so that they take as long as short ones.
    const pace = Math.min(700, Math.max(60, PLAY_MS / events.length));
    const stride = Math.max(1, Math.round((pace * events.length) / PLAY_MS / 2));
    const timer = setTimeout(() => to(Math.min(events.length - 1, index + stride)), pace);
    return () => clearTimeout(timer);
  }, [isPlaying, index]);
  const play = () => {
    if (!isPlaying && index >= events.length - 1) to(0);
    setPlaying(!isPlaying);
  };
  return (
    <span class="player-keys">
      <button
        type="button"
        data-key="["
        onClick={() => to(index - 1)}
        disabled={index <= 0}
        aria-label="Previous event"
      >
        <Icon path="M10 3L5 8l5 5" />
      </button>
      <button type="button" onClick={play} disabled={events.length < 2}>
        {isPlaying ? 'Stop' : 'Replay'}
      </button>
      <button
        type="button"
        data-key="]"
        onClick={() => to(index + 1)}
        disabled={index >= events.length - 1}
        aria-label="Next event"
      >
        <Icon path="M6 3l5 5l-5 5" />
      </button>
    </span>
  );
}

function Icon({ path }: { path: string }) {
  return (
    <svg class="icon" width="16" height="16" viewBox="0 0 16 16" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}

/** Reads stored events through the live feed, which is the only API that lists them. */
import { address, get } from './client';
import { eventOf, follow } from './feed';
import type { FeedEvent } from './types';

/** The largest `back` that the server accepts. */
const BACK_MAX = 2 ** 32 - 1;

/** Returns up to `count` events of the given types, newest first. Fewer are returned only if no more exist. */
export async function latestEvents(
  types: string[] | undefined,
  count: number,
  signal: AbortSignal,
): Promise<FeedEvent[]> {
  const { position: end = '' } = await get<'execution.list'>('/v1/executions', { limit: 1 }, signal);
  // `back` counts events of every type and workspace, so a filter may need a longer look back.
  for (let back = count; ; back = Math.min(back * 4, BACK_MAX)) {
    const { events, start } = await readUntil(
      address('/v1/events', { type: types?.join(), back }),
      end,
      signal,
    );
    if (events.length >= count || covers('', start) || back === BACK_MAX) {
      return events
        .reverse()
        .sort((a, b) => Date.parse(b.time) - Date.parse(a.time))
        .slice(0, count);
    }
  }
}

/** If the filter omits the last event, this ends only with the feed's next heartbeat, after up to 15 seconds. */
function readUntil(path: string, end: string, signal: AbortSignal) {
  return new Promise<{ events: FeedEvent[]; start: string }>((resolve, reject) => {
    const events: FeedEvent[] = [];
    let start: string | undefined;
    const fail = (reason: unknown) => {
      stop();
      reject(reason);
    };
    const stop = follow(path, {
      begin: (position) => {
        start ??= position;
      },
      onEvents: (batch) => {
        events.push(...batch.events.map(eventOf));
        if (start === undefined || !covers(batch.to ?? '', end)) return;
        stop();
        resolve({ events, start });
      },
      onStateChange: ({ state }) => {
        if (state === 'none' || state === 'cut') fail(new Error('the event log could not be read'));
      },
    });
    signal.addEventListener('abort', () => fail(signal.reason));
  });
}

/** Whether a position, such as `v1.00-1f4.c-9`, has reached another in every stream. */
export function covers(position: string, other: string): boolean {
  const reached = sequencesOf(position);
  return [...sequencesOf(other)].every(([stream, sequence]) => (reached.get(stream) ?? 0) >= sequence);
}

const sequencesOf = (position: string) =>
  new Map(
    [...position.matchAll(/\.(\w+)-(\w+)/g)].map(([, stream, sequence = '0']) => [
      stream,
      Number.parseInt(sequence, 16),
    ]),
  );

import { clockSkew, me, reachable } from './client';
import { parseJson } from './json';
import type { FeedEvent } from './types';

/** The state of a live feed. `since` is when it began. */
export interface Link {
  state: 'none' | 'opening' | 'live' | 'cut';
  since: number;
  /** How many milliseconds the last event was old when it came. */
  behind: number;
}

/** The server sends something every 15 seconds, so a longer silence means a dead connection. */
export const SILENCE_MS = 40_000;
const RETRY_MS = [500, 1000, 2000, 4000, 8000, 15_000];

export interface Message {
  id?: string;
  data?: string;
}

/** Cuts a stream of server-sent events into messages. Comments come as messages without data. */
export function messageReader(take: (message: Message) => void): (text: string) => void {
  let rest = '';
  let id: string | undefined;
  let data: string[] = [];
  let isStarted = false;
  return (text) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const raw of lines) {
      const line = raw.endsWith('\r') ? raw.slice(0, -1) : raw;
      if (line === '') {
        if (isStarted) {
          const message: Message = {};
          if (id !== undefined) message.id = id;
          if (data.length > 0) message.data = data.join('\n');
          take(message);
        }
        [id, data, isStarted] = [undefined, [], false];
        continue;
      }
      isStarted = true;
      const colon = line.indexOf(':');
      const name = colon < 0 ? line : line.slice(0, colon);
      const value = colon < 0 ? '' : line.slice(colon + 1).replace(/^ /, '');
      if (name === 'id') id = value;
      if (name === 'data') data.push(value);
    }
  };
}

/**
 * Events that came together. `from` is where the reader was before, and `to` where it is now. Events stay text until
 * they are used: other tabs get them too, and parsed numbers would not keep all digits on the way.
 */
export interface Batch {
  from: string | undefined;
  to: string | undefined;
  events: string[];
}

export const eventOf = (text: string) => parseJson(text) as unknown as FeedEvent;

interface Options {
  after?: string | undefined;
  take: (batch: Batch) => void;
  /** The position that the feed begins at. */
  begin?: (position: string) => void;
  tell?: (link: Link) => void;
}

/**
 * Reads a live feed until the returned function is called. After a cut it goes on after the last event, so
 * nothing is missed. `fetch` is used because an `EventSource` hides why it was refused.
 */
export function follow(path: string, { after, take, begin, tell: told }: Options): () => void {
  let position = after;
  let failures = 0;
  let isStopped = false;
  let connection: AbortController | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let link: Link = { state: 'opening', since: Date.now(), behind: 0 };

  const tell = (state: Link['state'], behind = link.behind) => {
    if (state === link.state && behind === link.behind) return;
    link = { state, behind, since: state === link.state ? link.since : Date.now() };
    told?.(link);
  };

  const again = () => {
    // A feed that is opened again at once was no loss to the reader.
    if (failures > 0) tell('cut');
    timer = setTimeout(run, RETRY_MS[Math.min(failures, RETRY_MS.length - 1)]);
    failures += 1;
  };

  const run = async () => {
    connection?.abort();
    const current = new AbortController();
    connection = current;
    let silence: ReturnType<typeof setTimeout> | undefined;
    const heard = () => {
      clearTimeout(silence);
      silence = setTimeout(() => current.abort(), SILENCE_MS);
    };
    try {
      heard();
      const headers: Record<string, string> = { Accept: 'text/event-stream' };
      if (position) headers['Last-Event-ID'] = position;
      const response = await fetch(path, { headers, signal: current.signal, credentials: 'same-origin' });
      if (response.status === 401) {
        me.set(null);
        return;
      }
      // The position is of a log that is no longer there.
      if (response.status === 400) position = undefined;
      if (response.status === 403) {
        tell('none', 0);
        return;
      }
      if (!response.ok || !response.body) throw new Error(String(response.status));
      failures = 0;
      reachable.set(true);
      tell('live');
      let batch: Batch = { from: position, to: position, events: [] };
      let isBegun = false;
      const read = messageReader(({ id, data }) => {
        if (id && !isBegun) begin?.(id);
        isBegun ||= id !== undefined;
        if (id) batch.to = id;
        if (data !== undefined) batch.events.push(data);
      });
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (;;) {
        const { done, value } = await reader.read();
        if (done) break;
        heard();
        read(value);
        const last = batch.events.at(-1);
        const behind = last ? Date.now() + clockSkew.value - Date.parse(eventOf(last).time) : 0;
        tell('live', Math.max(0, behind));
        position = batch.to;
        take(batch);
        batch = { from: position, to: position, events: [] };
      }
    } catch {
      // The feed is opened again, whatever the reason.
    } finally {
      clearTimeout(silence);
    }
    if (connection === current && !isStopped) again();
  };

  const online = () => {
    if (link.state !== 'cut') return;
    clearTimeout(timer);
    run();
  };

  window.addEventListener('online', online);
  told?.(link);
  run();
  return () => {
    isStopped = true;
    clearTimeout(timer);
    connection?.abort();
    window.removeEventListener('online', online);
  };
}

import { clockSkew, me, reachable } from './client';
import { parseJson } from './json';
import type { FeedEvent } from './types';
import { sessionHeaders } from './workspace';

/** The connection state of a live feed. `since` is when it entered that state. */
export interface ConnectionState {
  state: 'none' | 'opening' | 'live' | 'cut';
  since: number;
  /** The age of the last event when it arrived, in milliseconds. */
  behind: number;
}

/** The server sends a heartbeat every 15 seconds, so a longer silence means the connection is dead. */
export const SILENCE_MS = 40_000;
const RETRY_MS = [500, 1000, 2000, 4000, 8000, 15_000];

export interface Message {
  id?: string;
  data?: string;
}

/** Splits a stream of server-sent events into messages. A comment becomes a message without data. */
export function messageReader(onMessage: (message: Message) => void): (text: string) => void {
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
          onMessage(message);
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
 * Events that arrived together. `from` and `to` are the feed positions before and after them. Events stay
 * serialized until they are used, because they are forwarded to other tabs and parsed numbers would lose
 * digits in transit.
 */
export interface Batch {
  from: string | undefined;
  to: string | undefined;
  events: string[];
}

export const eventOf = (text: string) => parseJson(text) as unknown as FeedEvent;

interface Options {
  after?: string | undefined;
  onEvents: (batch: Batch) => void;
  /** Called with the position at which the feed starts. */
  begin?: (position: string) => void;
  onStateChange?: (link: ConnectionState) => void;
}

/**
 * Reads a live feed until the returned function is called. After a disconnect it resumes from the last event,
 * so no event is missed. Uses `fetch` because `EventSource` does not expose why a request was rejected.
 */
export function follow(path: string, { after, onEvents, begin, onStateChange }: Options): () => void {
  let position = after;
  let failures = 0;
  let isStopped = false;
  let connection: AbortController | undefined;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let link: ConnectionState = { state: 'opening', since: Date.now(), behind: 0 };

  const setState = (state: ConnectionState['state'], behind = link.behind) => {
    if (state === link.state && behind === link.behind) return;
    link = { state, behind, since: state === link.state ? link.since : Date.now() };
    onStateChange?.(link);
  };

  const reconnect = () => {
    // Do not report a disconnect if the first reconnect succeeds.
    if (failures > 0) setState('cut');
    timer = setTimeout(run, RETRY_MS[Math.min(failures, RETRY_MS.length - 1)]);
    failures += 1;
  };

  const run = async () => {
    connection?.abort();
    const current = new AbortController();
    connection = current;
    let silence: ReturnType<typeof setTimeout> | undefined;
    const resetTimeout = () => {
      clearTimeout(silence);
      silence = setTimeout(() => current.abort(), SILENCE_MS);
    };
    try {
      resetTimeout();
      const headers: Record<string, string> = { Accept: 'text/event-stream', ...sessionHeaders() };
      if (position) headers['Last-Event-ID'] = position;
      // Bypass the HTTP cache, because the feeds of all workspaces have the same URL.
      const response = await fetch(path, {
        headers,
        signal: current.signal,
        credentials: 'same-origin',
        cache: 'no-store',
      });
      if (response.status === 401) {
        me.set(null);
        return;
      }
      // The position belongs to a log that no longer exists.
      if (response.status === 400) position = undefined;
      if (response.status === 403) {
        setState('none', 0);
        return;
      }
      if (!response.ok || !response.body) throw new Error(String(response.status));
      failures = 0;
      reachable.set(true);
      setState('live');
      let batch: Batch = { from: position, to: position, events: [] };
      let hasStarted = false;
      const read = messageReader(({ id, data }) => {
        if (id && !hasStarted) begin?.(id);
        hasStarted ||= id !== undefined;
        if (id) batch.to = id;
        if (data !== undefined) batch.events.push(data);
      });
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      for (;;) {
        const { done, value } = await reader.read();
        if (done) break;
        resetTimeout();
        read(value);
        const last = batch.events.at(-1);
        const behind = last ? Date.now() + clockSkew.value - Date.parse(eventOf(last).time) : 0;
        setState('live', Math.max(0, behind));
        position = batch.to;
        onEvents(batch);
        batch = { from: position, to: position, events: [] };
      }
    } catch {
      // Reconnect after any error.
    } finally {
      clearTimeout(silence);
    }
    if (connection === current && !isStopped) reconnect();
  };

  const online = () => {
    if (link.state !== 'cut') return;
    clearTimeout(timer);
    run();
  };

  window.addEventListener('online', online);
  onStateChange?.(link);
  run();
  return () => {
    isStopped = true;
    clearTimeout(timer);
    connection?.abort();
    window.removeEventListener('online', online);
  };
}

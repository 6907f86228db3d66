import { useEffect, useRef, useState } from 'preact/hooks';
import { get, Problem } from '../api/client';
import { reached, useFeed } from '../api/shared';
import type { TraceEntry } from '../api/types';
import { type Moment, momentOf, momentOfFeed } from '../model/history';
import { useThrottled } from './load';

interface Trace {
  entries: TraceEntry[];
  nextAfter?: number | null;
}

/** The events that are asked for at once. An execution has at most 10,000. */
const PAGE = 500;

export interface History {
  moments: readonly Moment[];
  /** False until all events that are stored have been read. */
  isWhole: boolean;
  error: unknown;
  reload: () => void;
}

/** The events of an execution: those that are stored, page by page, and then new ones as they come. */
export function useHistory(id: string, changed: () => void): History {
  const [shown, show] = useState<Omit<History, 'reload'>>({ moments: [], isWhole: false, error: undefined });
  /** Everything that is known. It is drawn a little later, so that many events make one change. */
  const known = useRef<Moment[]>([]);
  const reading = useRef<AbortController | undefined>(undefined);
  const isBehind = useRef(false);
  const hidesPayloads = useRef(false);
  const changedSoon = useThrottled(changed, 1000);
  const draw = useThrottled(() => show((before) => ({ ...before, moments: [...known.current] })), 60);

  const page = async (after: number, signal: AbortSignal): Promise<Trace> => {
    const path = `/v1/executions/${id}/trace`;
    const query = { after, limit: PAGE, atLeast: reached() };
    if (!hidesPayloads.current) {
      try {
        return await get<Trace>(path, { ...query, includePayloads: true }, signal);
      } catch (error) {
        if (!(error instanceof Problem) || error.status !== 403) throw error;
        // Who may not see payloads still sees what happened.
        hidesPayloads.current = true;
      }
    }
    return get<Trace>(path, query, signal);
  };

  const read = async () => {
    isBehind.current = true;
    if (reading.current) return;
    const control = new AbortController();
    reading.current = control;
    try {
      while (isBehind.current) {
        isBehind.current = false;
        let after: number | null | undefined = known.current.at(-1)?.version ?? 0;
        while (after !== null && after !== undefined) {
          const { entries, nextAfter } = await page(after, control.signal);
          if (control.signal.aborted) return;
          known.current.push(...entries.map(momentOf));
          show({ moments: [...known.current], isWhole: !nextAfter, error: undefined });
          after = nextAfter;
        }
      }
    } catch (error) {
      if (control.signal.aborted) return;
      // Who may see no events sees what the execution itself tells.
      const isHidden = error instanceof Problem && error.status === 403;
      show((before) => ({ ...before, isWhole: true, error: isHidden ? undefined : error }));
    } finally {
      if (reading.current === control) reading.current = undefined;
    }
  };

  useEffect(() => {
    read();
    return () => reading.current?.abort();
  }, []);

  useFeed({
    take: (events) => {
      const own = events.filter(({ correlationid }) => correlationid === id);
      if (own.length === 0) return;
      changedSoon();
      for (const event of own) {
        const last = known.current.at(-1);
        const version = Number(event.aggregateversion);
        if (version <= (last?.version ?? 0)) continue;
        if (reading.current || version !== (last?.version ?? 0) + 1) {
          read();
          return;
        }
        known.current.push(momentOfFeed(event, last?.status ?? 'received'));
      }
      draw();
    },
    restart: () => {
      read();
      changedSoon();
    },
  });
  return { ...shown, reload: read };
}

import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError, get } from '../api/client';
import { printJson } from '../api/json';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { Output } from '../api/types';
import { MASK } from '../model/form-values';
import { fromFeedEvent, fromTraceEntry, type HistoryEvent } from '../model/history';
import { useThrottled } from './load';

/** The number of events per request. */
const PAGE = 500;

export interface History {
  events: readonly HistoryEvent[];
  /** False until all stored events have been read. */
  isComplete: boolean;
  error: unknown;
  /** Whether an event has a secret, or a personal account's result, that is masked. */
  hasSecrets: boolean;
  reload: () => void;
}

/** Loads the stored events of an execution page by page, then appends new events as they arrive. */
export function useHistory(id: string, changed: () => void, revealSecrets: boolean): History {
  const [shown, show] = useState<Omit<History, 'reload' | 'hasSecrets'>>({
    events: [],
    isComplete: false,
    error: undefined,
  });
  /** All known events. Rendering is throttled, so that a burst of events causes one update. */
  const known = useRef<HistoryEvent[]>([]);
  const reading = useRef<AbortController | undefined>(undefined);
  const isBehind = useRef(false);
  const hidesPayloads = useRef(false);
  const hasSecrets = useRef(false);
  const changedSoon = useThrottled(changed, 1000);
  // Drawing the time axis visits every event, so long histories are rendered less often.
  const period = Math.min(1000, Math.max(60, shown.events.length));
  const rerender = useThrottled(() => show((before) => ({ ...before, events: [...known.current] })), period);

  const page = async (after: number, signal: AbortSignal): Promise<Output<'trace.get'>> => {
    const path = `/v1/executions/${id}/trace`;
    const query = { after, limit: PAGE, atLeast: feedPosition() };
    if (!hidesPayloads.current) {
      try {
        return await get<'trace.get'>(path, { ...query, includePayloads: true, revealSecrets }, signal);
      } catch (error) {
        if (!(error instanceof ApiError) || error.status !== 403) throw error;
        // Users without access to payloads can still see the events.
        hidesPayloads.current = true;
      }
    }
    return get<'trace.get'>(path, query, signal);
  };

  const read = async () => {
    isBehind.current = true;
    if (reading.current) return;
    const control = new AbortController();
    reading.current = control;
    let wasComplete: boolean | undefined;
    try {
      while (isBehind.current) {
        isBehind.current = false;
        let after: number | null | undefined = known.current.at(-1)?.version ?? 0;
        while (after !== null && after !== undefined) {
          const { entries, nextAfter, secretsMasked } = await page(after, control.signal);
          if (control.signal.aborted) return;
          if (secretsMasked) hasSecrets.current = true;
          known.current.push(...entries.map(fromTraceEntry));
          const isComplete: boolean = wasComplete || !nextAfter;
          if (isComplete === wasComplete) rerender();
          else show({ events: [...known.current], isComplete, error: undefined });
          wasComplete = isComplete;
          after = nextAfter;
        }
      }
    } catch (error) {
      if (control.signal.aborted) return;
      // Users without access to events see the execution record instead.
      const isHidden = error instanceof ApiError && error.status === 403;
      show((before) => ({ ...before, isComplete: true, error: isHidden ? undefined : error }));
    } finally {
      if (reading.current === control) reading.current = undefined;
    }
  };

  useEffect(() => {
    read();
    return () => reading.current?.abort();
  }, []);

  useFeed({
    onEvents: (events) => {
      const own = events.filter(({ correlationid }) => correlationid === id);
      if (own.length === 0) return;
      changedSoon();
      for (const event of own) {
        const last = known.current.at(-1);
        const version = Number(event.aggregateversion);
        if (version <= (last?.version ?? 0)) continue;
        // Only the server knows whether a rejection or a failure stops the run.
        const needsStatus = !event.status && /\.(?:rejected|answered|step\.failed)$/.test(event.type);
        const isMasked = printJson(event.data).includes(MASK);
        if (reading.current || needsStatus || isMasked || version !== (last?.version ?? 0) + 1) {
          read();
          return;
        }
        known.current.push(fromFeedEvent(event, last?.status ?? 'received'));
      }
      rerender();
    },
    restart: () => {
      read();
      changedSoon();
    },
  });
  return { ...shown, hasSecrets: hasSecrets.current, reload: read };
}

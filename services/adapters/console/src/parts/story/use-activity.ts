import { useMemo, useRef, useState } from 'preact/hooks';
import { type Activity, executionsById, type Filter, listExecutions, withCalls } from '../../api/activity';
import { useFeed } from '../../api/shared-feed';
import { createdAt } from '../../model/story';
import { useLoad, useThrottled } from '../load';

/** The number of executions that load at once. The page reports any that remain, and can load them too. */
export const CHUNK = 1000;
const REFRESH_MS = 1000;

export interface LoadedActivity {
  /** Newest first. */
  executions: Activity[];
  /** Present if earlier executions match too. */
  cursor: string | undefined;
  omitsErased: boolean;
}

export interface ActivityState {
  value: LoadedActivity | undefined;
  error: unknown;
  isLoading: boolean;
  reload: () => void;
  loadEarlier: () => void;
}

/** Loads the executions that match a filter, and then only those that the feed reports as changed. */
export function useActivity(filter: Filter, { includeCalls }: { includeCalls: boolean }): ActivityState {
  const key = JSON.stringify(filter);
  const [chunks, setChunks] = useState({ key, count: 1 });
  const wanted = CHUNK * (chunks.key === key ? chunks.count : 1);
  const cache = useMemo(
    () => ({ loaded: undefined as LoadedActivity | undefined, changed: new Set<string>(), isStale: false }),
    [key],
  );
  const complete = (rows: Activity[], signal: AbortSignal) => (includeCalls ? withCalls(rows, signal) : rows);
  const position = useRef<string>(undefined);
  const isBusy = useRef(false);

  const load = async (signal: AbortSignal): Promise<LoadedActivity> => {
    let loaded = cache.isStale ? undefined : cache.loaded;
    cache.isStale = false;
    cache.loaded = loaded;
    while (!loaded || (loaded.cursor && loaded.executions.length < wanted)) {
      const page = await listExecutions({ ...filter, cursor: loaded?.cursor }, signal);
      position.current = page.position;
      loaded = {
        executions: merge(loaded?.executions ?? [], await complete(page.items, signal)),
        cursor: page.nextCursor,
        omitsErased: page.omitsErased === true,
      };
      cache.loaded = loaded;
    }
    const changed = [...cache.changed];
    cache.changed.clear();
    try {
      const rows = await complete(await executionsById(changed, filter, signal), signal);
      const oldest = loaded.cursor ? loaded.executions.at(-1) : undefined;
      const covered = rows.filter((row) => !oldest || createdAt(row) >= createdAt(oldest));
      cache.loaded = { ...loaded, executions: merge(loaded.executions, covered) };
      return cache.loaded;
    } catch (error) {
      for (const id of changed) cache.changed.add(id);
      throw error;
    }
  };
  const { value, error, isLoading, reload } = useLoad(`${key} ${wanted}`, async (signal) => ({
    key,
    ...(await load(signal)),
  }));
  isBusy.current = isLoading;

  // A reload aborts the running one, so a busy feed could otherwise keep the page from ever loading.
  const soon: () => void = useThrottled(() => (isBusy.current ? soon() : reload()), REFRESH_MS);
  useFeed({
    onEvents: (events) => {
      for (const { type, correlationid } of events) {
        if (/\.(?:intent|plan|execution)\./.test(type)) cache.changed.add(correlationid);
        if (type.endsWith('.erasure.recorded')) cache.isStale = true;
      }
      if (cache.changed.size > 0 || cache.isStale) soon();
    },
    restart: (at) => {
      if (at === position.current) return;
      cache.isStale = true;
      soon();
    },
  });
  return {
    // The totals of one period must not appear under the name of another.
    value: value?.key === key ? value : undefined,
    error,
    isLoading,
    reload,
    loadEarlier: () => setChunks({ key, count: Math.floor((value?.executions.length ?? 0) / CHUNK) + 1 }),
  };
}

function merge(known: Activity[], latest: Activity[]): Activity[] {
  if (latest.length === 0) return known;
  const byId = new Map([...known, ...latest].map((one) => [one.executionId, one]));
  return [...byId.values()].sort((a, b) => +createdAt(b) - +createdAt(a));
}

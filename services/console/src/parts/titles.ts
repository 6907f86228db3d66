import { useEffect, useState } from 'preact/hooks';
import { get } from '../api/client';

/** Caches the text of each execution by ID. The text never changes, so it is fetched once. */
const known = new Map<string, string>();
const KNOWN_MAX = 5000;
const BATCH_SIZE = 50;

/** Loads the text of executions for which only the ID is known. */
export function useTitles(ids: readonly string[]): ReadonlyMap<string, string> {
  const [, rerender] = useState(0);
  const missing = [...new Set(ids)].filter((id) => !known.has(id)).slice(0, BATCH_SIZE);
  const key = missing.join();
  useEffect(() => {
    if (!key) return;
    const control = new AbortController();
    const executionId = key.split(',');
    get<'execution.list'>('/v1/executions', { executionId, limit: BATCH_SIZE }, control.signal).then(
      ({ items }) => {
        if (known.size > KNOWN_MAX) known.clear();
        // Cache missing executions too, so that they are not requested again.
        for (const id of executionId) known.set(id, id);
        for (const { executionId: id, text } of items) if (text) known.set(id, text);
        rerender((count) => count + 1);
      },
      () => undefined,
    );
    return () => control.abort();
  }, [key]);
  return known;
}

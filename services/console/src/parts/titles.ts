import { useEffect, useState } from 'preact/hooks';
import { get } from '../api/client';
import type { ExecutionSummary, Page } from '../api/types';

/** The texts of executions, by id. They never change, so each is asked for once. */
const known = new Map<string, string>();
const KNOWN_MAX = 5000;
const AT_ONCE = 50;

/** The texts of executions that are known by their ids alone. */
export function useTitles(ids: readonly string[]): ReadonlyMap<string, string> {
  const [, draw] = useState(0);
  const missing = [...new Set(ids)].filter((id) => !known.has(id)).slice(0, AT_ONCE);
  const key = missing.join();
  useEffect(() => {
    if (!key) return;
    const control = new AbortController();
    const executionId = key.split(',');
    get<Page<ExecutionSummary>>('/v1/executions', { executionId, limit: AT_ONCE }, control.signal).then(
      ({ items }) => {
        if (known.size > KNOWN_MAX) known.clear();
        // Those that are not found are not asked for again.
        for (const id of executionId) known.set(id, id);
        for (const { executionId: id, text } of items) if (text) known.set(id, text);
        draw((count) => count + 1);
      },
      () => undefined,
    );
    return () => control.abort();
  }, [key]);
  return known;
}

import { useRef } from 'preact/hooks';
import { executionsById } from '../api/activity';
import type { CallSummary } from '../api/types';
import { useLoad } from './load';

/**
 * Loads the summaries of executions for which only the ID is known. Each is requested once, until `revision`
 * changes.
 */
export function useSummaries(
  ids: readonly string[],
  revision = '',
): ReadonlyMap<string, CallSummary | undefined> {
  const known = useRef(new Map<string, CallSummary | undefined>());
  const loadedAt = useRef(new Map<string, string>());
  const wanted = [...new Set(ids)];
  useLoad(`${revision} ${wanted}`, async (signal) => {
    const missing = wanted.filter((id) => loadedAt.current.get(id) !== revision);
    for (const row of await executionsById(missing, {}, signal))
      known.current.set(row.executionId, row.summary);
    for (const id of missing) loadedAt.current.set(id, revision);
  });
  return known.current;
}

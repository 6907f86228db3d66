/** Reads executions together with the summaries of their calls. */
import { ApiError, get } from './client';
import { feedPosition } from './shared-feed';
import type { CallSummary, ExecutionSummary } from './types';

/** The query parameters of `execution.list` that select executions. */
export type Filter = Record<string, string | string[] | null>;

/** An execution. `calls` is present if it was requested and the summary does not describe every call. */
export interface Activity extends ExecutionSummary {
  calls?: CallSummary[];
}

/** The server reads the events of each execution that it summarizes, so larger pages would be slow. */
const PAGE = 200;
const CONCURRENCY = 4;

export function listExecutions(
  query: Record<string, Filter[string] | number | undefined>,
  signal?: AbortSignal,
) {
  const all = { limit: PAGE, includeSummaries: true, atLeast: feedPosition(), ...query };
  return get<'execution.list'>('/v1/executions', all, signal);
}

/** Yields every execution that matches, newest first, with its calls. */
export async function* allActivity(filter: Filter, signal: AbortSignal): AsyncGenerator<Activity> {
  let cursor: string | undefined;
  do {
    const page = await listExecutions({ ...filter, cursor }, signal);
    yield* await withCalls(page.items, signal);
    cursor = page.nextCursor;
  } while (cursor);
}

/** The ID of a batch's item, such as `pay-17`. An item that needs attention stands for its whole execution. */
const ITEM_ID = /-\d+$/;

/** Adds the calls of each execution that has several. */
export async function withCalls(rows: ExecutionSummary[], signal?: AbortSignal): Promise<Activity[]> {
  const waiting = rows.filter(
    ({ summary }) => summary?.otherCalls || summary?.items || ITEM_ID.test(summary?.stepId ?? ''),
  );
  const loaded = new Map<string, Pick<Activity, 'summary' | 'calls'>>();
  const worker = async () => {
    for (let row = waiting.pop(); row; row = waiting.pop()) {
      try {
        const { summary, calls } = await get<'execution.get'>(
          `/v1/executions/${row.executionId}`,
          { includeSummaries: true },
          signal,
        );
        loaded.set(row.executionId, { summary, calls });
      } catch (error) {
        // The execution was erased after it was listed.
        if (!(error instanceof ApiError && error.code === 'ERASED')) throw error;
        loaded.set(row.executionId, { summary: undefined });
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
  return rows.map((row) => ({ ...row, ...loaded.get(row.executionId) }));
}

/** The maximum number of IDs in one `executionId` filter. */
const IDS_MAX = 50;

/** Returns those of the given executions that match the filter. */
export async function executionsById(ids: string[], filter: Filter = {}, signal?: AbortSignal) {
  const rows: ExecutionSummary[] = [];
  for (let at = 0; at < ids.length; at += IDS_MAX) {
    const page = await listExecutions({ ...filter, executionId: ids.slice(at, at + IDS_MAX) }, signal);
    rows.push(...page.items);
  }
  return rows;
}

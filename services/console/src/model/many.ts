/** Asks for the same of many executions, in as few requests as the server allows. */
import { get, me, Problem, post, randomId, wordsOf } from '../api/client';
import type { ExecutionRecord, ExecutionSummary, Page, Status } from '../api/types';

export type Deed = 'cancel' | 'pause' | 'resume' | 'retry';
export type Filter = Record<string, string | string[] | null>;

/** The most executions that one request may name. */
const PART = 50;
/** Executions that are asked at once where the server takes only one in a request. */
const AT_ONCE = 4;
/** The number of times that a part is sent while the log does not answer. */
const TRIES = 5;
const RETRY_MS = 1000;

const FITTING: Record<Deed, Status[]> = {
  cancel: ['received', 'awaiting_draft', 'drafted', 'compiled', 'verified', 'running', 'blocked', 'paused'],
  pause: ['running', 'blocked'],
  resume: ['paused'],
  retry: ['failed'],
};
/** The ends after which a retry would go round a decision, and those after which it is possible. */
const FINAL = ['CANCELLED', 'APPROVAL_REJECTED', 'POLICY_BLOCKED', 'HISTORY_FULL'];
const PASSING = ['STEP_FAILED', 'SKILL_UNAVAILABLE', 'DEADLINE_EXCEEDED', 'APPROVAL_EXPIRED'];

/** Whether it makes sense to ask. The server decides. */
export function fits(
  deed: Deed,
  { status, errorCode }: Pick<ExecutionSummary, 'status' | 'errorCode'>,
): boolean {
  return FITTING[deed].includes(status) && !(deed === 'retry' && FINAL.includes(errorCode ?? ''));
}

/** The filter for those of a list for which the deed makes sense, or `undefined` if there are none. */
export function narrowed(deed: Deed, filter: Filter): Filter | undefined {
  const wanted = filter.statuses;
  const statuses = FITTING[deed].filter((status) => !Array.isArray(wanted) || wanted.includes(status));
  if (statuses.length === 0) return undefined;
  return { ...filter, statuses, ...(deed === 'retry' ? { errorCode: PASSING } : {}) };
}

export interface Refusal {
  row: ExecutionSummary;
  code: string;
  why: string;
}

export interface Progress {
  total: number;
  done: number;
  refused: Refusal[];
  isOver: boolean;
  /** The reason why it cannot go on. */
  trouble?: string;
}

interface Outcome {
  executionId: string;
  result: 'done' | 'refused' | 'unknown';
  code?: string;
  detail?: string;
}

/** The rows in parts. Those that fit a filter are read while the first ones are under way. */
export async function* partsOf(source: ExecutionSummary[] | Filter): AsyncGenerator<ExecutionSummary[]> {
  if (Array.isArray(source)) {
    for (let at = 0; at < source.length; at += PART) yield source.slice(at, at + PART);
    return;
  }
  let cursor: string | null | undefined;
  do {
    const page: Page<ExecutionSummary> = await get('/v1/executions', {
      ...source,
      limit: PART,
      cursor: cursor ?? null,
    });
    yield page.items;
    cursor = page.nextCursor;
  } while (cursor);
}

export async function doMany(
  deed: Deed,
  parts: AsyncIterable<ExecutionSummary[]>,
  reason: string,
  total: number,
  tell: (progress: Progress) => void,
  signal: AbortSignal,
) {
  let progress: Progress = { total, done: 0, refused: [], isOver: false };
  const change = (more: Partial<Progress>) => {
    progress = { ...progress, ...more };
    tell(progress);
  };
  change({});
  try {
    for await (const part of parts) {
      if (signal.aborted) break;
      const rows = part.filter((row) => fits(deed, row));
      if (rows.length === 0) continue;
      await doPart(deed, rows, reason, signal, (done, refused) =>
        change({
          done: progress.done + done,
          refused: [...progress.refused, ...refused],
          total: Math.max(progress.total, progress.done + done + progress.refused.length + refused.length),
        }),
      );
    }
  } catch (error) {
    change({ trouble: wordsOf(error) });
  }
  change({ isOver: true, total: progress.done + progress.refused.length });
}

let knowsMany = true;

async function doPart(
  deed: Deed,
  rows: ExecutionSummary[],
  reason: string,
  signal: AbortSignal,
  tell: (done: number, refused: Refusal[]) => void,
) {
  if (!knowsMany) return oneByOne(deed, rows, reason, signal, tell);
  const key = randomId();
  const why = reason.trim() && deed !== 'resume' ? { reason: reason.trim() } : {};
  const executionIds = rows.map(({ executionId }) => executionId);
  const known = new Map(rows.map((row) => [row.executionId, row]));
  for (let tries = 1; ; tries += 1) {
    let outcomes: Outcome[];
    try {
      const path = `/v1/execution.${deed}.many`;
      ({ outcomes } = await post<{ outcomes: Outcome[] }>(path, { executionIds, ...why }, key));
    } catch (error) {
      if (!(error instanceof Problem) || ![404, 405].includes(error.status)) throw error;
      // An older server takes one in a request.
      knowsMany = false;
      return oneByOne(deed, rows, reason, signal, tell);
    }
    // The same request under the same key does nothing twice.
    const isOpen = outcomes.some(({ result }) => result === 'unknown');
    if (isOpen && tries < TRIES && !signal.aborted) {
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      continue;
    }
    const refused = outcomes.flatMap(({ executionId, result, code = '', detail }) => {
      const row = known.get(executionId);
      return row && result !== 'done' ? [{ row, code, why: detail ?? code }] : [];
    });
    tell(outcomes.length - refused.length, refused);
    return;
  }
}

async function oneByOne(
  deed: Deed,
  rows: ExecutionSummary[],
  reason: string,
  signal: AbortSignal,
  tell: (done: number, refused: Refusal[]) => void,
) {
  const waiting = [...rows];
  const worker = async () => {
    for (let row = waiting.shift(); row && !signal.aborted; row = waiting.shift()) {
      try {
        await perform(deed, row.executionId, reason);
        tell(1, []);
      } catch (error) {
        if (!(error instanceof Problem) || error.status === 401) throw error;
        tell(0, [{ row, code: error.code, why: wordsOf(error) }]);
      }
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, worker));
}

/** Applies an action to one execution. A retry starts at `from`, and may repeat the steps in `confirm`. */
export async function perform(
  deed: Deed,
  executionId: string,
  reason: string,
  confirm: string[] = [],
  from?: string,
) {
  const by = me.value?.id;
  const why = reason.trim() ? { reason: reason.trim() } : {};
  if (deed === 'cancel') return post(`/v1/executions/${executionId}/cancel`, { cancelledBy: by, ...why });
  const { execution } = await get<{ execution: ExecutionRecord }>(`/v1/executions/${executionId}`);
  const run = `/v1/runs/${encodeURIComponent(execution.runId ?? `${executionId}:1`)}`;
  if (deed === 'pause') return post(`${run}/pause`, { pausedBy: by, ...why });
  if (deed === 'resume') return post(`${run}/resume`, { resumedBy: by });
  return post(`${run}/retry`, { retriedBy: by, from, ...why, ...(confirm.length > 0 ? { confirm } : {}) });
}

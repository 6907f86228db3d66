/** Applies one action to many executions, in as few requests as the server allows. */
import { executionsById, type Filter } from '../api/activity';
import { ApiError, errorMessage, get, me, post, randomId } from '../api/client';
import type { ExecutionSummary, Output, Status } from '../api/types';

export type BulkAction = 'cancel' | 'pause' | 'resume' | 'retry';

/** The maximum number of executions per request. */
const BATCH_SIZE = 50;
/** The number of concurrent requests when the server has no bulk endpoint. */
const CONCURRENCY = 4;
/** The maximum number of attempts per batch while the event log does not respond. */
const MAX_ATTEMPTS = 5;
const RETRY_MS = 1000;
/** The time after a cancellation from which nothing more is sent to a tool. */
const STOP_DELAY_MS = 2000;

const APPLICABLE_STATUSES: Record<BulkAction, Status[]> = {
  cancel: ['received', 'awaiting_draft', 'drafted', 'compiled', 'verified', 'running', 'blocked', 'paused'],
  pause: ['running', 'blocked'],
  resume: ['paused'],
  retry: ['failed'],
};
/** Error codes for which a retry would bypass a decision, and error codes that allow a retry. */
const FINAL = ['CANCELLED', 'APPROVAL_REJECTED', 'POLICY_BLOCKED', 'HISTORY_FULL'];
const RETRYABLE = ['STEP_FAILED', 'SKILL_UNAVAILABLE', 'DEADLINE_EXCEEDED', 'APPROVAL_EXPIRED'];

export const ACTIONS: Record<BulkAction, { verb: string; doing: string; done: string; consequence: string }> =
  {
    pause: {
      verb: 'Pause',
      doing: 'Pausing',
      done: 'paused',
      consequence: 'No calls start until you resume. Votes are still accepted.',
    },
    resume: {
      verb: 'Resume',
      doing: 'Resuming',
      done: 'resumed',
      consequence: 'Work continues where it was paused.',
    },
    retry: {
      verb: 'Retry',
      doing: 'Retrying',
      done: 'retried',
      consequence:
        'Failed calls are sent again, and calls that are done are not. A request that cannot resume retries its unfinished compensations.',
    },
    cancel: {
      verb: 'Cancel',
      doing: 'Cancelling',
      done: 'cancelled',
      consequence:
        'No new calls start. Running calls are cancelled, but payments and irreversible calls finish.',
    },
  };

/** Whether the action applies to the execution's status. The server makes the final decision. */
export function appliesTo(
  action: BulkAction,
  { status, errorCode }: Pick<ExecutionSummary, 'status' | 'errorCode'>,
): boolean {
  return (
    APPLICABLE_STATUSES[action].includes(status) && !(action === 'retry' && FINAL.includes(errorCode ?? ''))
  );
}

/** Narrows a filter to the executions that the action applies to. Returns `undefined` if there are none. */
export function narrowFilter(action: BulkAction, filter: Filter): Filter | undefined {
  const wanted = filter.statuses;
  const statuses = APPLICABLE_STATUSES[action].filter(
    (status) => !Array.isArray(wanted) || wanted.includes(status),
  );
  if (statuses.length === 0) return undefined;
  if (action !== 'retry') return { ...filter, statuses };
  const codes = filter.errorCode;
  const errorCode = RETRYABLE.filter((code) => !Array.isArray(codes) || codes.includes(code));
  return errorCode.length > 0 ? { ...filter, statuses, errorCode } : undefined;
}

export interface Rejection {
  row: ExecutionSummary;
  code: string;
  why: string;
}

export interface Progress {
  total: number;
  done: number;
  rejected: Rejection[];
  /** The cancelled executions that did not simply stop, in their resulting state. */
  unstopped: ExecutionSummary[];
  isFinished: boolean;
  /** The error that aborted the operation. */
  failure?: string;
}

/** Yields rows in batches. For a filter, later pages are fetched as earlier ones are processed. */
export async function* batchesOf(source: ExecutionSummary[] | Filter): AsyncGenerator<ExecutionSummary[]> {
  if (Array.isArray(source)) {
    for (let at = 0; at < source.length; at += BATCH_SIZE) yield source.slice(at, at + BATCH_SIZE);
    return;
  }
  let cursor: string | undefined;
  do {
    const page = await get<'execution.list'>('/v1/executions', {
      ...source,
      includeSummaries: true,
      limit: BATCH_SIZE,
      cursor: cursor ?? null,
    });
    yield page.items;
    cursor = page.nextCursor;
  } while (cursor);
}

export async function runBulkAction(
  action: BulkAction,
  batches: AsyncIterable<ExecutionSummary[]>,
  reason: string,
  total: number,
  report: (progress: Progress) => void,
  signal: AbortSignal,
) {
  let progress: Progress = { total, done: 0, rejected: [], unstopped: [], isFinished: false };
  const sent: string[] = [];
  const change = (more: Partial<Progress>) => {
    progress = { ...progress, ...more };
    report(progress);
  };
  change({});
  try {
    for await (const batch of batches) {
      if (signal.aborted) break;
      const rows = batch.filter((row) => appliesTo(action, row));
      if (rows.length === 0) continue;
      sent.push(...rows.map((row) => row.executionId));
      await runBatch(action, rows, reason, signal, (done, rejected) =>
        change({
          done: progress.done + done,
          rejected: [...progress.rejected, ...rejected],
          total: Math.max(progress.total, progress.done + done + progress.rejected.length + rejected.length),
        }),
      );
    }
    if (action === 'cancel' && !signal.aborted) {
      const rejected = new Set(progress.rejected.map(({ row }) => row.executionId));
      change({ unstopped: await findUnstopped(sent.filter((id) => !rejected.has(id))) });
    }
  } catch (error) {
    change({ failure: errorMessage(error) });
  }
  change({ isFinished: true, total: progress.done + progress.rejected.length });
}

/** Returns the cancelled executions whose calls had already been sent. */
export async function findUnstopped(ids: string[]): Promise<ExecutionSummary[]> {
  const read = async (wanted: string[]) =>
    (await executionsById(wanted)).filter((row) => row.summary?.outcome !== 'cancelled');
  const open = await read(ids);
  if (open.length === 0) return open;
  await new Promise((resolve) => setTimeout(resolve, STOP_DELAY_MS));
  return read(open.map((row) => row.executionId));
}

let hasBulkEndpoint = true;

async function runBatch(
  action: BulkAction,
  rows: ExecutionSummary[],
  reason: string,
  signal: AbortSignal,
  report: (done: number, rejected: Rejection[]) => void,
) {
  if (!hasBulkEndpoint) return runIndividually(action, rows, reason, signal, report);
  const key = randomId();
  const why = reason.trim() && action !== 'resume' ? { reason: reason.trim() } : {};
  const executionIds = rows.map(({ executionId }) => executionId);
  const known = new Map(rows.map((row) => [row.executionId, row]));
  for (let tries = 1; ; tries += 1) {
    let outcomes: Output<'execution.cancel.many'>['outcomes'];
    try {
      const path = `/v1/execution.${action}.many`;
      ({ outcomes } = await post<`execution.${BulkAction}.many`>(path, { executionIds, ...why }, key));
    } catch (error) {
      if (!(error instanceof ApiError) || ![404, 405].includes(error.status)) throw error;
      // Older servers accept only one execution per request.
      hasBulkEndpoint = false;
      return runIndividually(action, rows, reason, signal, report);
    }
    // The idempotency key makes it safe to repeat the request.
    const isOpen = outcomes.some(({ result }) => result === 'unknown');
    if (isOpen && tries < MAX_ATTEMPTS && !signal.aborted) {
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      continue;
    }
    const rejected = outcomes.flatMap(({ executionId, result, code = '', detail }) => {
      const row = known.get(executionId);
      return row && result !== 'done' ? [{ row, code, why: detail ?? code }] : [];
    });
    report(outcomes.length - rejected.length, rejected);
    return;
  }
}

async function runIndividually(
  action: BulkAction,
  rows: ExecutionSummary[],
  reason: string,
  signal: AbortSignal,
  report: (done: number, rejected: Rejection[]) => void,
) {
  const waiting = [...rows];
  const worker = async () => {
    for (let row = waiting.shift(); row && !signal.aborted; row = waiting.shift()) {
      try {
        await perform(action, row.executionId, reason);
        report(1, []);
      } catch (error) {
        if (!(error instanceof ApiError) || error.status === 401) throw error;
        report(0, [{ row, code: error.code, why: errorMessage(error) }]);
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, worker));
}

/** Applies an action to one execution. A retry starts at `from`, and may repeat the steps in `confirm`. */
export async function perform(
  action: BulkAction,
  executionId: string,
  reason: string,
  confirm: string[] = [],
  from?: string,
) {
  const by = me.value?.id;
  const why = reason.trim() ? { reason: reason.trim() } : {};
  if (action === 'cancel') return post(`/v1/executions/${executionId}/cancel`, { cancelledBy: by, ...why });
  const { execution } = await get<'execution.get'>(`/v1/executions/${executionId}`);
  const run = `/v1/runs/${encodeURIComponent(execution.runId ?? `${executionId}:1`)}`;
  if (action === 'pause') return post(`${run}/pause`, { pausedBy: by, ...why });
  if (action === 'resume') return post(`${run}/resume`, { resumedBy: by });
  return post(`${run}/retry`, { retriedBy: by, from, ...why, ...(confirm.length > 0 ? { confirm } : {}) });
}

import { useEffect } from 'preact/hooks';
import { address, get } from '../api/client';
import type { TaskOverview } from '../api/types';
import { PERIODS } from '../model/period';
import { totalsOf } from '../model/story';
import { ExportCalls } from '../parts/export-calls';
import { EmptyState, useLoad } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { topic } from '../parts/shell';
import { Highlights } from '../parts/story/highlights';
import { PeriodChoice, usePeriod } from '../parts/story/period-choice';
import { Story } from '../parts/story/story';
import { Coverage, TotalsRow } from '../parts/story/totals';
import { useActivity } from '../parts/story/use-activity';
import { Line } from '../parts/untrusted-text';
import { useLocation, withQuery } from '../router';

/** What one agent, or any other requester, did in a period. */
export function Agent({ id }: { id: string }) {
  const url = useLocation();
  const period = usePeriod('7d');
  const filter = { ...period.filter, actorId: id };
  const activity = useActivity(filter, { includeCalls: true });
  const executions = activity.value?.executions;
  const isPartial = activity.value?.cursor !== undefined;
  const taskIds = new Set(executions?.flatMap(({ taskId }) => taskId ?? []));
  const tasks = useLoad([...taskIds].sort().join(), (signal) => findTasks(id, taskIds, signal));
  useEffect(() => {
    topic.set(id);
    return () => topic.set('');
  }, [id]);
  const since = PERIODS.has(period.since) ? period.since : null;
  return (
    <>
      <p class="crumbs">
        <a href={withQuery(url, { id: null })}>Agents</a>
      </p>
      <PageHeader
        title={<Line text={id} />}
        actions={
          <>
            <PeriodChoice since={period.since} />
            <a class="button" href={address('/executions', { by: id, since })}>
              Search calls
            </a>
            <ExportCalls name={`calls-${id}`} filter={filter} />
          </>
        }
      />
      <Coverage activity={activity} />
      {executions?.length === 0 && (
        <EmptyState title={since ? 'No calls in this period' : 'No calls'}>
          {since ? (
            <a href={withQuery(url, { since: 'all' })}>Show all calls</a>
          ) : (
            'Nobody with this name has made a call that you can read.'
          )}
        </EmptyState>
      )}
      {executions && executions.length > 0 && (
        <>
          <TotalsRow totals={totalsOf(executions)} isPartial={isPartial} />
          <div class="story-layout">
            <Highlights executions={executions} isPartial={isPartial} />
            <Story executions={executions} tasks={tasks.value} />
          </div>
        </>
      )}
    </>
  );
}

const TASK_PAGE = 500;
/** An implicit task is never listed, so the search for it needs an end. */
const TASK_PAGES_MAX = 4;

async function findTasks(agentId: string, wanted: ReadonlySet<string>, signal: AbortSignal) {
  const found = new Map<string, TaskOverview>();
  let cursor: string | undefined;
  for (let pages = 0; pages < TASK_PAGES_MAX && found.size < wanted.size; pages += 1) {
    const page = await get<'task.list'>('/v1/task.list', { agentId, limit: TASK_PAGE, cursor }, signal);
    for (const task of page.items) if (wanted.has(task.taskId)) found.set(task.taskId, task);
    cursor = page.nextCursor;
    if (!cursor) break;
  }
  return found;
}

import { get, may } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { TaskOverview } from '../api/types';
import { TASK_STATUSES, taskLink } from '../model/task';
import { AgentLink } from '../parts/call';
import { absoluteLink, ExportButton } from '../parts/export-button';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { StandingApprovals } from '../parts/standing-approvals';
import { StatusIcon } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { Line, UntrustedText } from '../parts/untrusted-text';
import { useLocation, withQuery } from '../router';
import '../styles/story.css';

const REFRESH_MS = 1000;
const STATUSES = { All: null, Open: 'open', Closed: 'closed', Expired: 'expired' } as const;

export function Tasks() {
  if (!useLocation().searchParams.has('standing')) return <TaskList />;
  return (
    <>
      <PageHeader
        title="Tasks"
        actions={
          <a class="button" href="/tasks">
            Back to tasks
          </a>
        }
      />
      <StandingApprovals />
    </>
  );
}

/** The tasks that hosts have opened, newest first. */
function TaskList() {
  const url = useLocation();
  const status = Object.values(STATUSES).find((it) => it === url.searchParams.get('status')) ?? null;
  const cursor = url.searchParams.get('cursor');
  const { value, error, isLoading, reload } = useLoad(`tasks ${status} ${cursor}`, (signal) =>
    get<'task.list'>('/v1/task.list', { status, cursor, atLeast: feedPosition() }, signal),
  );
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => /\.task\.(opened|closed)$/.test(type)) && soon(),
    restart: soon,
  });
  return (
    <>
      <PageHeader
        title="Tasks"
        description="What people asked their agents to do."
        actions={
          <>
            <nav class="choice" aria-label="Filter by status">
              {Object.entries(STATUSES).map(([label, it]) => (
                <a
                  key={label}
                  href={withQuery(url, { status: it, cursor: null })}
                  aria-current={it === status ? 'true' : undefined}
                >
                  {label}
                </a>
              ))}
            </nav>
            {may('execution.read') && (
              <a class="button" href="/tasks?standing=1">
                View standing approvals
              </a>
            )}
            <ExportButton name="tasks" rows={(signal) => exportedTasks(status, signal)} />
          </>
        }
      />
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={3} />}
      {value?.items.length === 0 && (
        <EmptyState title={status ? `No ${status} tasks` : 'No tasks'}>
          A task groups the calls that an agent makes for one request. The application that hosts the agent
          opens it. Calls outside a task are on each <a href="/agents">agent’s page</a>.
        </EmptyState>
      )}
      <ul class="records">
        {value?.items.map((task) => (
          <Row key={task.taskId} task={task} />
        ))}
      </ul>
      {value?.nextCursor && <a href={withQuery(url, { cursor: value.nextCursor })}>Show earlier tasks</a>}
    </>
  );
}

function Row({ task }: { task: TaskOverview }) {
  return (
    <li data-row>
      <StatusIcon tone={task.status === 'closed' ? 'done' : 'idle'} />
      <div>
        <h2>
          <a href={taskLink(task.taskId)}>
            {task.request ? <Line text={task.request} /> : `A task of ${task.agentId}`}
          </a>
        </h2>
        <p class="facts">
          <span>{TASK_STATUSES[task.status]}</span>
          <span>
            Agent <AgentLink id={task.agentId} />
          </span>
          {task.endUser && (
            <span>
              Asked by <UntrustedText text={task.endUser} />
            </span>
          )}
          <span>
            <Timestamp at={task.openedAt} />
          </span>
        </p>
      </div>
    </li>
  );
}

async function* exportedTasks(status: string | null, signal: AbortSignal) {
  let cursor: string | undefined;
  do {
    const page = await get<'task.list'>('/v1/task.list', { status, cursor, limit: 500 }, signal);
    yield* page.items.map((task) => ({
      Opened: new Date(task.openedAt),
      Agent: task.agentId,
      'Asked by': task.endUser,
      Request: task.request,
      Status: TASK_STATUSES[task.status],
      Link: absoluteLink(taskLink(task.taskId)),
    }));
    cursor = page.nextCursor;
  } while (cursor);
}

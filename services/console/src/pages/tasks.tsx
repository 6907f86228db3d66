import { get, may } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { TaskOverview } from '../api/types';
import { taskLink } from '../model/task';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { StandingApprovals } from '../parts/standing-approvals';
import { StatusIcon } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { UntrustedText } from '../parts/untrusted-text';
import { useLocation, withQuery } from '../router';

const REFRESH_MS = 1000;
const STATUSES = { All: null, Open: 'open', Closed: 'closed', Expired: 'expired' } as const;

export function Tasks() {
  if (!useLocation().searchParams.has('standing')) return <TaskList />;
  return (
    <>
      <div class="page-head">
        <h1>Tasks</h1>
        <a class="button" href="/tasks">
          Back to tasks
        </a>
      </div>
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
      <div class="page-head">
        <h1>Tasks</h1>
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
      </div>
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && isLoading && <Skeleton rows={3} />}
      {value?.items.length === 0 && (
        <EmptyState title={status ? `No ${status} tasks` : 'No tasks'}>
          A task groups the calls that an agent makes for one request. The application that hosts the agent
          opens it. Implicit tasks are not listed here. Open them from one of their executions.
        </EmptyState>
      )}
      <ul class="incidents task">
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
    <li data-row tabIndex={-1}>
      <StatusIcon tone={task.status === 'closed' ? 'done' : 'idle'} size={20} />
      <div>
        <h2>
          <UntrustedText text={task.request || task.taskId} length={200} />
        </h2>
        <p class="facts">
          <a href={taskLink(task.taskId)}>View calls</a>
          <span>{task.status}</span>
          <span>
            agent <b>{task.agentId}</b>
          </span>
          {task.endUser && (
            <span>
              on behalf of <UntrustedText text={task.endUser} />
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

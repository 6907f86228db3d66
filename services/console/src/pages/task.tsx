import { get } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { TaskExecution, TaskRecord } from '../api/types';
import { statusLabel, stepLabel } from '../model/labels';
import { describeOrigin, describeRead } from '../model/task';
import { ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { StandingRow } from '../parts/standing-approvals';
import { StatusIcon } from '../parts/status-icon';
import { Timestamp } from '../parts/time';
import { UntrustedText } from '../parts/untrusted-text';
import { useLocation, withQuery } from '../router';

const REFRESH_MS = 1000;

/** A task's request, standing approvals and calls, oldest first. */
export function Task({ id }: { id: string }) {
  const url = useLocation();
  const cursor = url.searchParams.get('cursor');
  const { value, error, isLoading, reload } = useLoad(`task ${id} ${cursor}`, (signal) =>
    get<'task.get'>('/v1/task.get', { taskId: id, cursor, atLeast: feedPosition() }, signal),
  );
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({ onEvents: soon, restart: soon });
  if (!value)
    return error && !isLoading ? <ErrorState error={error} retry={reload} /> : <Skeleton rows={5} />;
  const { task, timeline, nextCursor } = value;
  return (
    <>
      <Summary task={task} />
      <ul class="task-standing">
        {task.standingApprovals.map((approval) => (
          <StandingRow key={approval.id} taskId={id} approval={approval} />
        ))}
      </ul>
      {nextCursor && <a href={withQuery(url, { cursor: nextCursor })}>Show earlier calls</a>}
      <ol class="incidents task" aria-label="Calls">
        {[...timeline].reverse().map((execution) => (
          <Calls key={execution.executionId} execution={execution} />
        ))}
      </ol>
    </>
  );
}

function Summary({ task }: { task: TaskRecord }) {
  return (
    <div class="case">
      <p class="crumbs">
        <a href="/tasks">Tasks</a>
        <code title="Task ID">{task.taskId}</code>
      </p>
      <h1>{task.request ? <UntrustedText text={task.request} length={280} /> : 'Task'}</h1>
      {task.laterRequests?.map((request) => (
        <p key={request}>
          Then: <UntrustedText text={request} length={280} />
        </p>
      ))}
      <p class="facts">
        <span>{task.status} task</span>
        {task.agentId && (
          <span>
            opened by <b>{task.hostId}</b> for <b>{task.agentId}</b>
          </span>
        )}
        {task.endUser && (
          <span>
            on behalf of <UntrustedText text={task.endUser} />
          </span>
        )}
        {task.declaredSteps?.length === 0 && <span>declared only reads</span>}
        {task.declaredSteps?.map(({ step, used }) => (
          <span key={step.uses}>
            declared <code>{step.uses}</code>: {used} of {step.times ?? 1} used
          </span>
        ))}
        {task.reads.map((read) => (
          <span key={read.label}>{describeRead(read)}</span>
        ))}
      </p>
    </div>
  );
}

function Calls({ execution }: { execution: TaskExecution }) {
  const { executionId, steps, createdAt, subtask } = execution;
  const { tone, label: status } = statusLabel(execution);
  // The timeline does not report what a call waits for, so it may be on hold.
  const label = status === 'Running' ? 'Not finished' : status;
  return (
    <li>
      <StatusIcon tone={tone} size={20} />
      <div>
        {steps.map((step) => (
          <div key={step.stepId}>
            <h2>
              {step.call && `Call ${step.call}: `}
              {step.uses}
              {steps.length > 1 && ` (${step.stepId}, ${stepLabel(step).label.toLowerCase()})`}
            </h2>
            {step.inputsPreview && (
              <p>
                <code>
                  <UntrustedText text={step.inputsPreview} length={300} />
                </code>
              </p>
            )}
            {step.origins.map((origin) => (
              <p key={origin.input}>
                <UntrustedText text={describeOrigin(origin)} length={300} />
              </p>
            ))}
            {step.declared && <p>The task declared this step.</p>}
            {step.reasons
              .filter((it) => /^(approved|corrected|covered) by /.test(it))
              .map((reason) => (
                <p key={reason}>
                  <UntrustedText text={`The call was ${reason.replaceAll('`', '')}.`} length={300} />
                </p>
              ))}
          </div>
        ))}
        {execution.failure && (
          <p>
            <UntrustedText text={execution.failure} length={300} />
          </p>
        )}
        <p class="facts">
          <a href={`/executions/${executionId}`}>{label}</a>
          <span>
            <Timestamp at={createdAt} />
          </span>
          {subtask && <span>subtask {subtask}</span>}
        </p>
      </div>
    </li>
  );
}

import { useRef } from 'preact/hooks';
import type { Activity } from '../api/activity';
import { get } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { TaskExecution, TaskRecord } from '../api/types';
import { type Entry, totalsOf } from '../model/story';
import { describeOrigin, describeRead, TASK_STATUSES } from '../model/task';
import { AgentLink } from '../parts/call';
import { ExportCalls } from '../parts/export-calls';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { StandingRow } from '../parts/standing-approvals';
import { Highlights } from '../parts/story/highlights';
import { PeriodChoice, usePeriod } from '../parts/story/period-choice';
import { Asked, Story } from '../parts/story/story';
import { Coverage, TotalsRow } from '../parts/story/totals';
import { useActivity } from '../parts/story/use-activity';
import { Timestamp } from '../parts/time';
import { UntrustedText } from '../parts/untrusted-text';

const REFRESH_MS = 1000;
const PAGE = 100;

/** A task's story: what the agent was asked, and each call that it made. */
export function Task({ id }: { id: string }) {
  const period = usePeriod('all');
  const filter = { ...period.filter, taskId: id };
  const activity = useActivity(filter, { includeCalls: true });
  const executions = activity.value?.executions;
  const isPartial = activity.value?.cursor !== undefined;
  const { value: task, error, isLoading, reload, timeline } = useTask(id, executions ?? []);
  if (!task) return error && !isLoading ? <ErrorState error={error} retry={reload} /> : <Skeleton rows={5} />;

  const notes = ({ execution, call }: Entry) => notesOn(timeline.get(execution.executionId), call.stepId);
  return (
    <>
      <p class="crumbs">
        <a href="/tasks">Tasks</a>
      </p>
      <PageHeader
        title={
          task.request ? (
            <UntrustedText text={task.request} length={140} />
          ) : task.status === 'implicit' ? (
            'Calls outside a task'
          ) : (
            'Task'
          )
        }
        description={<Facts task={task} agentId={task.agentId ?? executions?.[0]?.actorId} />}
        actions={
          <>
            <PeriodChoice since={period.since} />
            <ExportCalls name="task-calls" filter={filter} />
          </>
        }
      />
      {task.laterRequests?.map((request, index) => (
        <Asked key={index} by={task.endUser} text={request}>
          <small>later</small>
        </Asked>
      ))}
      <Coverage activity={activity} />
      {executions && executions.length > 0 && (
        <TotalsRow totals={totalsOf(executions)} isPartial={isPartial} />
      )}
      <ul class="task-standing">
        {task.standingApprovals.map((approval) => (
          <StandingRow key={approval.id} taskId={id} approval={approval} />
        ))}
      </ul>
      {executions?.length === 0 && (
        <EmptyState title={period.since === 'all' ? 'No calls yet' : 'No calls in this period'} />
      )}
      {executions && executions.length > 0 && (
        <div class="story-layout">
          <Highlights executions={executions} isPartial={isPartial} />
          <Story executions={executions} notes={notes} />
        </div>
      )}
    </>
  );
}

/** Loads a task, and as much of its timeline as the displayed executions need. */
function useTask(taskId: string, executions: Activity[]) {
  const timeline = useRef(new Map<string, TaskExecution>()).current;
  const revision = executions.map(({ updatedAt }) => updatedAt).join();
  const loaded = useLoad(revision, async (signal) => {
    let cursor: string | undefined;
    for (;;) {
      const query = { taskId, cursor, limit: PAGE, atLeast: feedPosition() };
      const page = await get<'task.get'>('/v1/task.get', query, signal);
      for (const execution of page.timeline) timeline.set(execution.executionId, execution);
      cursor = page.nextCursor;
      if (!cursor || executions.every(({ executionId }) => timeline.has(executionId))) return page.task;
    }
  });
  const soon = useThrottled(loaded.reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.task.')) && soon(),
    restart: soon,
  });
  return { ...loaded, timeline };
}

/** Describes what only the task knows about a call, such as where its values came from. */
function notesOn(execution: TaskExecution | undefined, stepId: string | undefined): string[] {
  const step = execution?.steps.find((one) => one.stepId === stepId);
  const notes = step?.origins.map(describeOrigin) ?? [];
  // Other notes refer to calls by their number.
  if (step?.call) notes.unshift(`Call ${step.call}.`);
  if (step?.declared) notes.push('The task declared this call in advance.');
  if (execution?.subtask) notes.push(`Part of subtask ${execution.subtask}.`);
  return notes;
}

function Facts({ task, agentId }: { task: TaskRecord; agentId: string | undefined }) {
  return (
    <span class="facts">
      {task.status !== 'implicit' && <span>{TASK_STATUSES[task.status]} task</span>}
      {agentId && (
        <span>
          Agent <AgentLink id={agentId} />
        </span>
      )}
      {task.endUser && (
        <span>
          Asked by <UntrustedText text={task.endUser} />
          {task.hostId && ` through ${task.hostId}`}
        </span>
      )}
      {task.openedAt && <Timestamp at={task.openedAt} />}
      {task.declaredSteps?.length === 0 && <span>Declared only reads</span>}
      {task.declaredSteps?.map(({ step, used }) => (
        <span key={step.uses}>
          Declared <code>{step.uses}</code>: {used} of {step.times ?? 1} used
        </span>
      ))}
      {task.reads.map((read) => (
        <span key={read.label}>The agent {describeRead(read)}</span>
      ))}
    </span>
  );
}

import type { ApprovalSummary } from '../api/types';
import { TaskLink } from './task-link';
import { UntrustedText } from './untrusted-text';

/** The task of a pending step, so that an approver can compare the call with what the user requested. */
export function ApprovalTask({ item: { task, runsInCaller } }: { item: ApprovalSummary }) {
  if (!task) return null;
  return (
    <>
      <Message title="User’s request" text={task.request} />
      <Message title="User’s latest message" text={task.latestRequest} />
      <p class="facts">
        {task.endUser && (
          <span>
            from <UntrustedText text={task.endUser} />
          </span>
        )}
        <TaskLink id={task.taskId}>View all calls of the task</TaskLink>
      </p>
      {task.status !== 'open' && (
        <p class="notice">
          {runsInCaller
            ? 'The task has ended, so its agent can no longer run this call.'
            : 'The task has ended. An approved call still runs, but its agent will not receive the result.'}
        </p>
      )}
    </>
  );
}

function Message({ title, text }: { title: string; text: string | null | undefined }) {
  if (!text) return null;
  return (
    <>
      <h3>{title}</h3>
      <blockquote>
        <UntrustedText text={text} length={400} />
      </blockquote>
    </>
  );
}

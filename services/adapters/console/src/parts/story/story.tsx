import type { ComponentChildren } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Activity } from '../../api/activity';
import type { CallSummary, TaskOverview } from '../../api/types';
import { callLink, needsReason, OUTCOME_TONES, requestText } from '../../model/call';
import { countOf } from '../../model/count';
import { dayName } from '../../model/period';
import {
  type Chapter,
  createdAt,
  type Day,
  daysOf,
  type Entry,
  entriesOf,
  runsOf,
  totalsOf,
} from '../../model/story';
import { formatTimestamp, timeOfDay, zoneName } from '../../model/time';
import { Amounts, CallTitle, SentenceText } from '../call';
import { StatusIcon } from '../status-icon';
import { TaskLink } from '../task-link';
import { serverNow } from '../time';
import { Line, Message, UntrustedText } from '../untrusted-text';

interface Props {
  executions: Activity[];
  /** The tasks whose calls are grouped under the user's request. */
  tasks?: ReadonlyMap<string, TaskOverview>;
  /** Further sentences about a call. */
  notes?: (entry: Entry) => string[];
}

const NO_TASKS = new Map<string, TaskOverview>();

/** Calls in the order in which they were made, by day and by task. */
export function Story({ executions, tasks = NO_TASKS, notes }: Props) {
  const days = useMemo(() => daysOf(executions, tasks), [executions, tasks]);
  return (
    <div class="story">
      {days.map((day) => (
        <section key={day.date.toDateString()} class="story-day">
          <DayHeading day={day} />
          {day.chapters.map((chapter) => (
            <Conversation
              key={chapter.executions[0]?.executionId}
              chapter={chapter}
              task={tasks.get(chapter.taskId ?? '')}
              notes={notes}
            />
          ))}
        </section>
      ))}
    </div>
  );
}

function DayHeading({ day }: { day: Day }) {
  const { calls, moved, stopped } = totalsOf(day.chapters.flatMap(({ executions }) => executions));
  return (
    <header>
      <h2>{dayName(day.date, new Date(serverNow()))}</h2>
      <p>
        {countOf(calls, 'call')}
        {moved.length > 0 && (
          <>
            {' · '}
            <Amounts amounts={moved} /> moved
          </>
        )}
        {stopped > 0 && ` · ${stopped.toLocaleString('en')} stopped`} · times in {zoneName(+day.date)}
      </p>
    </header>
  );
}

interface ConversationProps extends Pick<Props, 'notes'> {
  chapter: Chapter;
  task: TaskOverview | undefined;
}

function Conversation({ chapter, task, notes }: ConversationProps) {
  const line = (entry: Entry) => <CallLine key={keyOf(entry)} entry={entry} notes={notes?.(entry) ?? []} />;
  return (
    <div class="story-chapter">
      {task && (
        <Asked by={task.endUser} text={task.request}>
          <TaskLink id={task.taskId}>View task</TaskLink>
        </Asked>
      )}
      <ol aria-label="Calls">
        {runsOf(chapter.executions.flatMap(entriesOf)).map(
          ([first, ...rest]) =>
            first &&
            (rest.length === 0 ? line(first) : <Reads key={keyOf(first)} {...{ first, rest, line }} />),
        )}
      </ol>
    </div>
  );
}

const keyOf = ({ execution, call }: Entry) => `${execution.executionId} ${call.stepId}`;

/** A message from the person that the agent works for. */
export function Asked({ by, text, children }: { by?: string; text?: string; children?: ComponentChildren }) {
  return (
    <div class="asked">
      <small>{by ? <Line text={by} /> : 'The user'} asked</small>
      {children}
      <p>
        {text ? (
          <UntrustedText text={text} length={280} />
        ) : (
          <small>You do not have permission to read the request.</small>
        )}
      </p>
    </div>
  );
}

function Reads({
  first,
  rest,
  line,
}: {
  first: Entry;
  rest: Entry[];
  line: (entry: Entry) => ComponentChildren;
}) {
  const [isOpen, open] = useState(false);
  return (
    <li class="story-reads">
      <details onToggle={(event) => open(event.currentTarget.open)}>
        <summary class="story-line">
          <Time execution={first.execution} />
          <svg width="16" height="20" viewBox="0 0 16 20" aria-hidden="true">
            <path d="M6 6l4 4l-4 4" />
          </svg>
          <span>
            <b>{countOf(rest.length + 1, 'read')}:</b> <CallTitle call={first.call} /> and{' '}
            {rest.length.toLocaleString('en')} more
          </span>
        </summary>
        {isOpen && <ol>{[first, ...rest].map(line)}</ol>}
      </details>
    </li>
  );
}

function CallLine({ entry: { call, execution }, notes }: { entry: Entry; notes: string[] }) {
  const isFirst = !execution.calls || execution.calls[0] === call;
  const request = isFirst ? requestText(execution.text) : undefined;
  return (
    <li class={`story-line story-${OUTCOME_TONES[call.outcome]}`} data-row>
      <Time execution={execution} />
      <StatusIcon tone={OUTCOME_TONES[call.outcome]} />
      <div>
        <a href={callLink(execution.executionId, execution.calls && call.stepId)}>
          <CallTitle call={call} />
        </a>
        <Outcome call={call} />
        {call.next && ['unknown', 'failed', 'held'].includes(call.outcome) && (
          <p>
            <b>What to do:</b> <Message text={call.next.text} />
          </p>
        )}
        {request && !call.title.text.includes(request) && (
          <p class="quiet">
            Described as{' '}
            <q>
              <Line text={request} />
            </q>
          </p>
        )}
        {notes.length > 0 && (
          <p class="quiet">
            <UntrustedText text={notes.join(' ')} />
          </p>
        )}
      </div>
    </li>
  );
}

function Outcome({ call }: { call: CallSummary }) {
  return (
    <p>
      <span class="story-outcome">
        <UntrustedText text={call.outcomeText} />
      </span>
      {call.reason && needsReason(call) && (
        <>
          {' · '}
          <SentenceText sentence={call.reason} />
        </>
      )}
    </p>
  );
}

function Time({ execution }: { execution: Activity }) {
  const at = createdAt(execution);
  return (
    <time dateTime={at.toISOString()} title={formatTimestamp(+at)}>
      {timeOfDay(at)}
    </time>
  );
}

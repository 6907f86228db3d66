import { useEffect, useState } from 'preact/hooks';
import { ApiError, get, may } from '../api/client';
import { feedPosition } from '../api/shared-feed';
import type { CallSummary, ExecutionRecord } from '../api/types';
import { compensationOf, findStep } from '../model/batch';
import { plainText, requestText, summaryOf } from '../model/call';
import { hasEnded } from '../model/history';
import { isImplicitTask, taskLink } from '../model/task';
import { AgentLink, CallTitle, RequestTitle } from '../parts/call';
import { Comments } from '../parts/comments';
import { UnfinishedCompensations } from '../parts/compensations';
import { lazy } from '../parts/lazy';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../parts/load';
import { RevealControl } from '../parts/reveal-control';
import { topic } from '../parts/shell';
import { StepPanel } from '../parts/step-panel';
import { mayViewTasks } from '../parts/task-link';
import { Timestamp } from '../parts/time';
import { UntrustedText } from '../parts/untrusted-text';
import { useHistory } from '../parts/use-history';
import { OtherWorkspaces } from '../parts/workspaces';
import { useLocation, withQuery } from '../router';
import { CallList } from './execution/call-list';
import { OutcomeCard } from './execution/outcome-card';
import { useReplay } from './execution/use-replay';

const HistoryTab = lazy(async () => (await import('./execution/history-tab')).HistoryTab);

/** One request: what it does, how it ended and what to do next. Its events are in a separate tab. */
export function Execution({ id }: { id: string }) {
  const [isRevealed, setRevealed] = useState(false);
  return <Request key={isRevealed} {...{ id, isRevealed }} toggleSecrets={() => setRevealed(!isRevealed)} />;
}

interface RequestProps {
  id: string;
  isRevealed: boolean;
  toggleSecrets: () => void;
}

function Request({ id, isRevealed, toggleSecrets }: RequestProps) {
  const url = useLocation();
  const { value, error, reload } = useLoad(`record ${id}`, (signal) =>
    get<'execution.get'>(`/v1/executions/${id}`, { includeSummaries: true, atLeast: feedPosition() }, signal),
  );
  const trace = useHistory(id, reload, isRevealed);
  const replay = useReplay(trace, value?.execution, Number(url.searchParams.get('version')) || undefined);

  const title = value?.summary && plainText(value.summary.title);
  useEffect(() => {
    topic.set(title?.slice(0, 60) ?? '');
    return () => topic.set('');
  }, [title]);

  if (error && !value) {
    const isUnknown = error instanceof ApiError && [400, 404].includes(error.status);
    return isUnknown ? <NotFound url={url} /> : <ErrorState error={error} retry={reload} />;
  }
  if (!value || !replay || (trace.events.length === 0 && !trace.isComplete)) return <Skeleton rows={8} />;

  const { execution: record, calls = [] } = value;
  const { state, latest, isPast } = replay;
  const summary = summaryOf({ ...record, summary: value.summary });
  const chosen = url.searchParams.get('step') ?? summary.stepId ?? [...latest.steps.keys()][0];
  const step = chosen === undefined ? undefined : findStep(state, chosen);
  const call = calls.find(({ stepId }) => stepId === chosen);
  // A link to one of several calls leads with that call, so that nobody decides it under another's title.
  const linked = chosen === summary.stepId ? undefined : call;
  const isHistory = url.searchParams.get('view') === 'history' || url.searchParams.has('version');
  const hasCallList =
    !isHistory && (calls.filter(({ itemOf }) => !itemOf).length > 1 || step?.itemOf !== undefined);
  const panel = step && (
    <StepPanel
      key={step.id}
      {...{ record, calls, step, state, isPast }}
      compensation={compensationOf(latest, step)}
      isTechnical={isHistory}
      hasHeader={isHistory || hasCallList}
      refresh={reload}
    />
  );
  return (
    <div class={isHistory ? 'execution' : 'execution execution-summary'}>
      <Heading record={record} summary={summary} linked={linked} />
      {error !== undefined && <ErrorState error={error} retry={reload} />}
      <OutcomeCard {...{ record, summary, calls, linked }} stepId={chosen} refresh={reload} />
      <UnfinishedCompensations record={record} calls={calls} refresh={reload} />
      <nav class="case-tabs" aria-label="View">
        <a href={withQuery(url, { view: null, version: null })} aria-current={isHistory ? undefined : 'true'}>
          Summary
        </a>
        <a href={withQuery(url, { view: 'history' })} aria-current={isHistory ? 'true' : undefined}>
          History
        </a>
      </nav>
      {chosen !== undefined && !step && !isPast && trace.isComplete && url.searchParams.has('step') && (
        <p class="notice" role="status">
          This request has no step{' '}
          <b>
            <UntrustedText text={chosen} length={120} />
          </b>
          .
        </p>
      )}
      {(isRevealed || (trace.hasSecrets && (isHistory || !step?.block))) && (
        <RevealControl
          isRevealed={isRevealed}
          whileMasked="Secrets and the results of other people’s accounts are masked."
          toggle={toggleSecrets}
        />
      )}
      {isHistory ? (
        <HistoryTab {...{ record, trace, replay, step, panel }} explanation={value.explanation} />
      ) : (
        <>
          {hasCallList && <CallList executionId={id} calls={calls} chosen={chosen} />}
          {panel}
          <Comments
            id={id}
            comments={record.comments ?? []}
            isLive={!hasEnded(latest.status)}
            refresh={reload}
          />
        </>
      )}
      {!error && trace.error !== undefined && <ErrorState error={trace.error} retry={trace.reload} />}
    </div>
  );
}

interface HeadingProps {
  record: ExecutionRecord;
  summary: CallSummary;
  linked: CallSummary | undefined;
}

function Heading({ record, summary, linked }: HeadingProps) {
  const request = requestText(record.text);
  const { title } = linked ?? summary;
  return (
    <div class="case">
      <p class="crumbs">
        <a href="/executions">Activity</a>
      </p>
      <h1 class={title.text.length > 140 ? 'long' : undefined}>
        {linked ? <CallTitle call={linked} /> : <RequestTitle summary={summary} />}
      </h1>
      <p class="facts">
        {record.actor && (
          <span>
            Requested by <AgentLink id={record.actor.id} />
            {record.actor.via && ` through ${record.actor.via}`}
            {record.actor.client && ` through the agent ${record.actor.client}`}
          </span>
        )}
        <Timestamp at={record.createdAt} />
        {record.taskId && !isImplicitTask(record.taskId) && mayViewTasks() && (
          <span>
            Part of a <a href={taskLink(record.taskId)}>task</a>
          </span>
        )}
        {record.message?.url && (
          <a href={record.message.url} target="_blank" rel="noreferrer">
            Open the message
          </a>
        )}
        {record.schedule && (
          <span>
            From schedule <a href="/schedules">{record.schedule.id}</a>
          </span>
        )}
      </p>
      {request && !title.text.includes(request) && (
        <p class="case-request">
          Described as{' '}
          <q>
            <UntrustedText text={request} length={280} />
          </q>
        </p>
      )}
    </div>
  );
}

function NotFound({ url }: { url: URL }) {
  return (
    <div class="not-found">
      <EmptyState title="Execution not found">
        It may belong to another workspace{!may('execution.read') && ' or requester'}.{' '}
        {!may('execution.read') && may('execution.approve') && 'Or a colleague has already decided it. '}
        <a href="/executions">Show all activity</a>
      </EmptyState>
      <OtherWorkspaces path={url.pathname + url.search} />
    </div>
  );
}

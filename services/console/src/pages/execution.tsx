import { useCallback, useEffect, useMemo, useState } from 'preact/hooks';
import { ApiError, download, get, may, me } from '../api/client';
import { feedPosition } from '../api/shared-feed';
import type { Finding } from '../api/types';
import { inWorkspace } from '../api/workspace';
import { compensationOf, findStep } from '../model/batch';
import { createReplay, type HistoryEvent, hasEnded, type State, stateOfRecord } from '../model/history';
import { describeEvent, sentence, stateLabel } from '../model/labels';
import { withRecord } from '../model/record';
import { taskLink } from '../model/task';
import { clock } from '../model/time';
import { Comments } from '../parts/comments';
import { UnfinishedCompensations } from '../parts/compensations';
import { Disconnected } from '../parts/disconnected';
import { Events } from '../parts/events';
import { ExecutionActions } from '../parts/execution-actions';
import { ExplanationList } from '../parts/explanation';
import { EmptyState, ErrorState, Skeleton, useLoad } from '../parts/load';
import { PlanTimeline } from '../parts/plan-timeline';
import { topic } from '../parts/shell';
import { StatusIcon } from '../parts/status-icon';
import { StepPanel } from '../parts/step-panel';
import { Timestamp, useNow } from '../parts/time';
import { Message, UntrustedText } from '../parts/untrusted-text';
import { useHistory } from '../parts/use-history';
import { OtherWorkspaces } from '../parts/workspaces';
import { setQuery, useLocation } from '../router';

export function Execution({ id }: { id: string }) {
  const url = useLocation();
  const now = useNow();
  const path = `/v1/executions/${id}`;
  const response = useLoad(`record ${id}`, (signal) =>
    get<'execution.get'>(path, { atLeast: feedPosition() }, signal),
  );
  const record = { ...response, value: response.value?.execution };
  const trace = useHistory(id, response.reload);
  const { events } = trace;

  // The record is reloaded after each event, but the fields that a replay reads from it rarely change.
  const planned = (record.value?.steps ?? []).filter((step) => !step.itemOf);
  const shape = planned
    .map(({ id, batch, continued }) => [id, batch?.items, batch?.skipped, continued])
    .join();
  const replay = useMemo(() => ({ latest: createReplay(planned), past: createReplay(planned) }), [shape]);
  // Long histories are paginated. Until the last page arrives, the state comes from the record.
  const hasHistory = trace.isComplete && events.length > 0;
  const replayed: State | undefined = useMemo(
    () => (hasHistory ? replay.latest(events) : record.value && stateOfRecord(record.value)),
    [events, hasHistory ? replay : record.value],
  );
  const latest = useMemo(() => replayed && withRecord(replayed, record.value), [replayed, record.value]);
  const requestedVersion = Number(url.searchParams.get('version')) || undefined;
  const last = hasHistory ? (events.at(-1)?.version ?? 0) : 0;
  const version = requestedVersion === undefined ? last : Math.min(requestedVersion, last);
  const state = useMemo(
    () => (version === last || !hasHistory ? latest : replay.past(events, version)),
    [events, latest, version, last, replay],
  );
  const choose = useCallback(
    (next: number) => setQuery({ version: next >= last ? null : String(next) }),
    [last],
  );

  const text = latest?.text ?? record.value?.text;
  useEffect(() => {
    topic.set(text?.slice(0, 60) ?? '');
    return () => topic.set('');
  }, [text]);

  if (record.error && !latest) {
    const isUnknown = record.error instanceof ApiError && [400, 404].includes(record.error.status);
    return isUnknown ? (
      <div class="not-found">
        <EmptyState title="Execution not found">
          It may belong to another workspace{!may('execution.read') && ' or requester'}.{' '}
          <a href="/executions">Show all executions</a>
        </EmptyState>
        <OtherWorkspaces path={url.pathname + url.search} />
      </div>
    ) : (
      <ErrorState error={record.error} retry={record.reload} />
    );
  }
  if (!latest || !state || (events.length === 0 && !trace.isComplete)) return <Skeleton rows={8} />;

  const isLive = !hasEnded(latest.status);
  const isPast = version !== last;
  const at = isPast ? state.at : now;
  const { tone, label } = stateLabel(state);
  const end = hasEnded(latest.status) ? latest.at : now;
  const chosen = url.searchParams.get('step') ?? defaultStep(state);
  const step = chosen === undefined ? undefined : findStep(state, chosen);
  const entry = events.find((one) => one.version === version);
  const approvals = record.value?.steps?.filter((one) => one.approval).length ?? 0;
  const explanation = response.value?.explanation;
  const unknownOutcomes = (record.value?.steps ?? []).flatMap(({ id, mayHaveBeenDone }) =>
    mayHaveBeenDone ? `Step \`${id}\` ${mayHaveBeenDone.message}.` : [],
  );
  return (
    <>
      <div class="case">
        <p class="crumbs">
          <a href="/executions">Executions</a>
          <code title="Execution ID">{id}</code>
        </p>
        <h1 class={text && text.length > 140 ? 'long' : undefined}>
          {text ? <UntrustedText text={text} length={280} /> : 'Untitled execution'}
        </h1>
        <p class="facts">
          {latest.actorId && (
            <span>
              requested by <b>{latest.actorId}</b>
            </span>
          )}
          {latest.channelKey && (
            <span>
              via <b>{latest.channelKey}</b>
            </span>
          )}
          {record.value?.taskId && (
            <span>
              part of a <a href={taskLink(record.value.taskId)}>task</a>
            </span>
          )}
          {latest.scheduleId && (
            <span>
              from schedule <a href="/schedules">{latest.scheduleId}</a>
            </span>
          )}
          <span>
            <Timestamp at={latest.createdAt} />
          </span>
          {latest.mode && latest.mode !== 'autonomous' && <span>in {latest.mode} mode</span>}
        </p>
      </div>
      <div class={`verdict verdict-${tone}`}>
        <StatusIcon tone={tone} size={26} />
        <p>
          <b class="visually-hidden" role="status">
            {label}.{' '}
          </b>
          <UntrustedText text={sentence(state, at)} />
        </p>
        {!isPast && approvals > 1 && may('execution.read') && (
          <a class="button" href={`/approvals?all=1&execution=${id}`}>
            Review {approvals} requests
          </a>
        )}
        {isPast ? (
          <button type="button" onClick={() => choose(last)}>
            Show {isLive ? 'current' : 'final'} state
          </button>
        ) : (
          <ExecutionActions id={id} state={latest} record={record.value} refresh={record.reload} />
        )}
      </div>
      {unknownOutcomes.map((message) => (
        <p key={message} class="note note-failed">
          <Message text={message} />
        </p>
      ))}
      {!isPast && isLive && <Disconnected at={record.value?.callerDisconnectedAt} />}
      {!isPast && explanation && (isLive || explanation.some(({ next }) => next)) && (
        <div class="why">
          <ExplanationList items={explanation} end={tone} />
        </div>
      )}
      {!isPast && record.value && <UnfinishedCompensations record={record.value} refresh={record.reload} />}
      {!isPast && (
        <Comments id={id} comments={record.value?.comments ?? []} isLive={isLive} refresh={record.reload} />
      )}
      {!trace.isComplete && events.length > 0 && (
        <p class="reading" role="status">
          <progress
            max={record.value?.version ?? undefined}
            value={events.length}
            aria-label="Events loaded"
          />
          {events.length.toLocaleString('en')} of {record.value?.version?.toLocaleString('en')} events loaded
        </p>
      )}
      {hasHistory && (
        <div class="player">
          <Player events={events} version={version} choose={choose} />
          {entry && (
            <p>
              <b>
                {events.indexOf(entry) + 1} of {events.length}
              </b>{' '}
              <span>{clock(entry.at, now)}</span> <span>{eventSummary(entry)}</span>
            </p>
          )}
          <span class="player-end">
            {may('evidence.read') && <Evidence id={id} />}
            <CopyLink />
          </span>
        </div>
      )}
      <Findings label="Plan errors" title="Why the plan was rejected" findings={latest.findings} />
      <Findings label="Plan warnings" title="Plan warnings" findings={record.value?.warnings ?? []} />
      {chosen !== undefined && !step && !isPast && trace.isComplete && (
        <p class="notice" role="status">
          This execution has no step{' '}
          <b>
            <UntrustedText text={chosen} length={120} />
          </b>
          .
        </p>
      )}
      <div class={step ? 'split' : undefined}>
        {latest.steps.size > 0 && (
          <PlanTimeline
            {...{ state, latest, events, end, version, choose }}
            chosen={step?.itemOf ?? step?.id}
          />
        )}
        {step && (
          <StepPanel
            key={step.id}
            id={id}
            step={step}
            state={state}
            compensation={compensationOf(latest, step)}
            isPast={isPast}
            policyVersion={latest.policyVersion}
            record={record.value}
            refresh={record.reload}
          />
        )}
        {events.length > 0 && (
          <Events events={events} version={hasHistory ? version : Number.POSITIVE_INFINITY} choose={choose} />
        )}
      </div>
      {trace.error !== undefined && <ErrorState error={trace.error} retry={trace.reload} />}
    </>
  );
}

function Findings({ label, title, findings }: { label: string; title: string; findings: Finding[] }) {
  if (findings.length === 0) return null;
  return (
    <section class="findings" aria-label={label}>
      <h2>{title}</h2>
      <ul>
        {findings.map((finding) => (
          <li key={`${finding.path} ${finding.code}`}>
            <code>{finding.path || '/'}</code>
            <span>
              <Message text={finding.message} />
            </span>
            <small>{finding.code}</small>
          </li>
        ))}
      </ul>
    </section>
  );
}

const eventSummary = (entry: HistoryEvent) =>
  [entry.stepId, entry.actorId, describeEvent(entry)].filter(Boolean).join(' · ');

/** Returns the step that the user most likely wants to see. */
function defaultStep(state: State): string | undefined {
  const steps = [...state.steps.values()].filter((step) => !step.itemOf || step.block);
  const first = (...names: string[]) => steps.find((step) => names.includes(step.status));
  const found = first('blocked') ?? first('failed') ?? first('started', 'waiting', 'retry_wait');
  return (found ?? steps.findLast((step) => step.status === 'completed') ?? steps[0])?.id;
}

const PLAY_MS = 6000;

/** Plays the history automatically, or steps through it one event at a time. */
function Player({
  events,
  version,
  choose,
}: {
  events: readonly HistoryEvent[];
  version: number;
  choose: (version: number) => void;
}) {
  const [isPlaying, setPlaying] = useState(false);
  const index = events.findIndex((entry) => entry.version === version);
  const to = (at: number) => {
    const entry = events[at];
    if (entry) choose(entry.version);
  };
  useEffect(() => {
    if (!isPlaying) return;
    if (index >= events.length - 1) {
      setPlaying(false);
      return;
    }
    // Long histories advance several events per frame, so that they take as long as short ones.
    const pace = Math.min(700, Math.max(60, PLAY_MS / events.length));
    const stride = Math.max(1, Math.round((pace * events.length) / PLAY_MS / 2));
    const timer = setTimeout(() => to(Math.min(events.length - 1, index + stride)), pace);
    return () => clearTimeout(timer);
  }, [isPlaying, index]);
  const play = () => {
    if (!isPlaying && index >= events.length - 1) to(0);
    setPlaying(!isPlaying);
  };
  return (
    <span class="player-keys">
      <button
        type="button"
        data-key="["
        onClick={() => to(index - 1)}
        disabled={index <= 0}
        aria-label="Previous event"
      >
        <Icon path="M10 3L5 8l5 5" />
      </button>
      <button type="button" onClick={play} disabled={events.length < 2}>
        {isPlaying ? 'Stop' : 'Replay'}
      </button>
      <button
        type="button"
        data-key="]"
        onClick={() => to(index + 1)}
        disabled={index >= events.length - 1}
        aria-label="Next event"
      >
        <Icon path="M6 3l5 5l-5 5" />
      </button>
    </span>
  );
}

function Icon({ path }: { path: string }) {
  return (
    <svg class="icon" width="16" height="16" viewBox="0 0 16 16" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}

/** Downloads the evidence of an execution, which can be verified without the control plane. */
function Evidence({ id }: { id: string }) {
  const [state, setState] = useState<'idle' | 'busy' | 'failed'>('idle');
  const save = () => {
    setState('busy');
    download(`/v1/executions/${id}/evidence`, `evidence-${id}.json`).then(
      () => setState('idle'),
      () => setState('failed'),
    );
  };
  return (
    <button
      type="button"
      title="The file contains all inputs and outputs, including secrets."
      onClick={save}
      disabled={state === 'busy'}
    >
      {
        { idle: 'Download evidence (unmasked)', busy: 'Downloading…', failed: 'Download failed. Try again' }[
          state
        ]
      }
    </button>
  );
}

function CopyLink() {
  const [isCopied, setCopied] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setCopied(false), 2000);
    return () => clearTimeout(timer);
  }, [isCopied]);
  // The clipboard API is available only in secure contexts.
  if (!navigator.clipboard) return null;
  const link = () => location.origin + inWorkspace(location.href, me.value?.workspace ?? '');
  return (
    <button
      type="button"
      onClick={() => navigator.clipboard.writeText(link()).then(() => setCopied(true))}
      title="Copy a link to this execution, with the selected event and step"
    >
      {isCopied ? 'Copied' : 'Copy link'}
    </button>
  );
}

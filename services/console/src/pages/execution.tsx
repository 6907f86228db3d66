import { useCallback, useEffect, useMemo, useState } from 'preact/hooks';
import { download, get, may, Problem } from '../api/client';
import { reached } from '../api/shared';
import type { ExecutionAnswer } from '../api/types';
import { hasEnded, type Moment, type State, stateAt, stateOfRecord } from '../model/history';
import { withRecord } from '../model/record';
import { clock } from '../model/time';
import { happening, sentence, standingOf } from '../model/words';
import { Comments } from '../parts/comments';
import { UnfinishedCompensations } from '../parts/compensations';
import { Deeds } from '../parts/deeds';
import { Disconnected } from '../parts/disconnected';
import { Events } from '../parts/events';
import { Explained } from '../parts/explained';
import { Empty, Trouble, useLoad, Waiting } from '../parts/load';
import { useHistory } from '../parts/moments';
import { Message, Said } from '../parts/said';
import { topic } from '../parts/shell';
import { Signal } from '../parts/signal';
import { StepPanel } from '../parts/step-panel';
import { useNow, When } from '../parts/time';
import { TrackMap } from '../parts/track-map';
import { setQuery, useLocation } from '../router';

export function Execution({ id }: { id: string }) {
  const url = useLocation();
  const now = useNow();
  const path = `/v1/executions/${id}`;
  const answer = useLoad(`record ${id}`, (signal) =>
    get<ExecutionAnswer>(path, { atLeast: reached() }, signal),
  );
  const record = { ...answer, value: answer.value?.execution };
  const trace = useHistory(id, answer.reload);
  const { moments } = trace;

  // The record comes anew with each event, but its plan stays.
  const shape = (record.value?.steps ?? []).map(({ id }) => id).join();
  const planned = useMemo(() => record.value?.steps ?? [], [shape]);
  // Long histories come in pages. Until the last one is here, the record tells how it stands.
  const isTold = trace.isWhole && moments.length > 0;
  const replayed: State | undefined = useMemo(
    () => (isTold ? stateAt(moments, undefined, planned) : record.value && stateOfRecord(record.value)),
    [moments, isTold ? planned : record.value],
  );
  const latest = useMemo(() => replayed && withRecord(replayed, record.value), [replayed, record.value]);
  const asked = Number(url.searchParams.get('version')) || undefined;
  const last = isTold ? (moments.at(-1)?.version ?? 0) : 0;
  const version = asked === undefined ? last : Math.min(asked, last);
  const state = useMemo(
    () => (version === last || !isTold ? latest : stateAt(moments, version, planned)),
    [moments, latest, version, last, planned],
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
    const isUnknown = record.error instanceof Problem && [400, 404].includes(record.error.status);
    return isUnknown ? (
      <Empty title="There is no such execution">
        It may belong to another workspace. <a href="/executions">Show all executions</a>
      </Empty>
    ) : (
      <Trouble error={record.error} retry={record.reload} />
    );
  }
  if (!latest || !state || (moments.length === 0 && !trace.isWhole)) return <Waiting rows={8} />;

  const isLive = !hasEnded(latest.status);
  const isPast = version !== last;
  const at = isPast ? state.at : now;
  const { tone, word } = standingOf(state);
  const end = hasEnded(latest.status) ? latest.at : now;
  const chosen = url.searchParams.get('step') ?? interesting(state);
  const step = chosen === undefined ? undefined : state.steps.get(chosen);
  const moment = moments.find((one) => one.version === version);
  const explanation = answer.value?.explanation;
  const doubts = (record.value?.steps ?? []).flatMap((one) => one.mayHaveBeenDone?.message ?? []);
  return (
    <>
      <div class="case">
        <p class="crumbs">
          <a href="/executions">Executions</a>
          <code title="The id of this execution">{id}</code>
        </p>
        <h1 class={text && text.length > 140 ? 'long' : undefined}>
          {text ? <Said text={text} length={280} /> : 'An execution'}
        </h1>
        <p class="facts">
          {latest.actorId && (
            <span>
              asked by <b>{latest.actorId}</b>
            </span>
          )}
          {latest.channelKey && (
            <span>
              through <b>{latest.channelKey}</b>
            </span>
          )}
          {latest.scheduleId && (
            <span>
              by the schedule <a href="/schedules">{latest.scheduleId}</a>
            </span>
          )}
          <span>
            <When at={latest.createdAt} />
          </span>
          {latest.mode && latest.mode !== 'autonomous' && <span>in mode {latest.mode}</span>}
        </p>
      </div>
      <div class={`verdict verdict-${tone}`}>
        <Signal tone={tone} size={26} />
        <p>
          <b class="unseen-text" role="status">
            {word}.{' '}
          </b>
          <Said text={sentence(state, at)} />
        </p>
        {isPast ? (
          <button type="button" onClick={() => choose(last)}>
            Back to {isLive ? 'now' : 'the end'}
          </button>
        ) : (
          <Deeds id={id} state={latest} record={record.value} again={record.reload} />
        )}
      </div>
      {doubts.map((words) => (
        <p key={words} class="note note-failed">
          <Message text={words} />
        </p>
      ))}
      {!isPast && isLive && <Disconnected at={record.value?.callerDisconnectedAt} />}
      {!isPast && explanation && (isLive || explanation.some(({ next }) => next)) && (
        <div class="why">
          <Explained items={explanation} end={tone} />
        </div>
      )}
      {!isPast && record.value && <UnfinishedCompensations record={record.value} again={record.reload} />}
      {!isPast && (
        <Comments id={id} comments={record.value?.comments ?? []} isLive={isLive} again={record.reload} />
      )}
      {!trace.isWhole && moments.length > 0 && (
        <p class="reading" role="status">
          <progress
            max={record.value?.version ?? undefined}
            value={moments.length}
            aria-label="Events read"
          />
          {moments.length.toLocaleString('en')} of {record.value?.version?.toLocaleString('en')} events read
        </p>
      )}
      {isTold && (
        <div class="player">
          <Player moments={moments} version={version} choose={choose} />
          {moment && (
            <p>
              <b>
                {moments.indexOf(moment) + 1} of {moments.length}
              </b>{' '}
              <span>{clock(moment.at, now)}</span> <span>{telling(moment)}</span>
            </p>
          )}
          <span class="player-end">
            {may('evidence.read') && <Evidence id={id} />}
            <CopyLink />
          </span>
        </div>
      )}
      {latest.findings.length > 0 && (
        <section class="findings" aria-label="Faults of the plan">
          <h2>Why the plan was refused</h2>
          <ul>
            {latest.findings.map((finding) => (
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
      )}
      {chosen !== undefined && !step && !isPast && (
        <p class="notice" role="status">
          This execution has no step{' '}
          <b>
            <Said text={chosen} length={120} />
          </b>
          .
        </p>
      )}
      <div class={step ? 'split' : undefined}>
        {latest.steps.size > 0 && (
          <TrackMap {...{ state, latest, moments, end, version, choose }} chosen={step?.id} />
        )}
        {step && (
          <StepPanel
            key={step.id}
            id={id}
            step={step}
            undoing={[...latest.steps.values()].find((other) => other.undoes === step.id)}
            isPast={isPast}
            policyVersion={latest.policyVersion}
            record={record.value}
            again={record.reload}
          />
        )}
        {moments.length > 0 && (
          <Events moments={moments} version={isTold ? version : Number.POSITIVE_INFINITY} choose={choose} />
        )}
      </div>
      {trace.error !== undefined && <Trouble error={trace.error} retry={trace.reload} />}
    </>
  );
}

const telling = (moment: Moment) =>
  [moment.stepId, moment.actorId, happening(moment)].filter(Boolean).join(' · ');

/** The step that a reader most likely came for. */
function interesting(state: State): string | undefined {
  const steps = [...state.steps.values()];
  const first = (...names: string[]) => steps.find((step) => names.includes(step.status));
  const found = first('blocked') ?? first('failed') ?? first('started', 'waiting', 'retry_wait');
  return (found ?? steps.findLast((step) => step.status === 'completed') ?? steps[0])?.id;
}

const PLAY_MS = 6000;

/** Goes through the history by itself, or event by event. */
function Player({
  moments,
  version,
  choose,
}: {
  moments: readonly Moment[];
  version: number;
  choose: (version: number) => void;
}) {
  const [isPlaying, setPlaying] = useState(false);
  const index = moments.findIndex((moment) => moment.version === version);
  const to = (at: number) => {
    const moment = moments[at];
    if (moment) choose(moment.version);
  };
  useEffect(() => {
    if (!isPlaying) return;
    if (index >= moments.length - 1) {
      setPlaying(false);
      return;
    }
    // Long histories are played in the same time as short ones, with larger steps.
    const pace = Math.min(700, Math.max(60, PLAY_MS / moments.length));
    const stride = Math.max(1, Math.round((pace * moments.length) / PLAY_MS / 2));
    const timer = setTimeout(() => to(Math.min(moments.length - 1, index + stride)), pace);
    return () => clearTimeout(timer);
  }, [isPlaying, index]);
  const play = () => {
    if (!isPlaying && index >= moments.length - 1) to(0);
    setPlaying(!isPlaying);
  };
  return (
    <span class="player-keys">
      <button
        type="button"
        data-key="["
        onClick={() => to(index - 1)}
        disabled={index <= 0}
        aria-label="The event before"
      >
        <Icon path="M10 3L5 8l5 5" />
      </button>
      <button type="button" onClick={play} disabled={moments.length < 2}>
        {isPlaying ? 'Stop' : 'Replay'}
      </button>
      <button
        type="button"
        data-key="]"
        onClick={() => to(index + 1)}
        disabled={index >= moments.length - 1}
        aria-label="The event after"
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

/** Everything that proves what happened, for checks without the control plane. */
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
    <button type="button" onClick={save} disabled={state === 'busy'}>
      {{ idle: 'Evidence', busy: 'Collecting…', failed: 'Failed: try again' }[state]}
    </button>
  );
}

function CopyLink() {
  const [isCopied, setCopied] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setCopied(false), 2000);
    return () => clearTimeout(timer);
  }, [isCopied]);
  // Browsers offer the clipboard to encrypted pages only.
  if (!navigator.clipboard) return null;
  return (
    <button
      type="button"
      onClick={() => navigator.clipboard.writeText(location.href).then(() => setCopied(true))}
      title="A link to this execution, at this moment and step"
    >
      {isCopied ? 'Copied' : 'Copy link'}
    </button>
  );
}

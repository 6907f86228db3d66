import type { ComponentChildren } from 'preact';
import { useCallback, useEffect, useState } from 'preact/hooks';
import { download, may, me } from '../../api/client';
import type { ExecutionRecord, Explanation, Finding } from '../../api/types';
import { inWorkspace } from '../../api/workspace';
import { describeEvent } from '../../model/event-text';
import { type HistoryEvent, hasEnded, type StepState } from '../../model/history';
import { clock } from '../../model/time';
import { Events } from '../../parts/events';
import { ExplanationList } from '../../parts/explanation';
import { PlanTimeline } from '../../parts/plan-timeline';
import { useNow } from '../../parts/time';
import { Message } from '../../parts/untrusted-text';
import type { History } from '../../parts/use-history';
import { setQuery } from '../../router';
import { Player } from './player';
import type { Replay } from './use-replay';

interface Props {
  record: ExecutionRecord;
  explanation: Explanation[] | undefined;
  trace: History;
  replay: Replay;
  step: StepState | undefined;
  /** The details of `step` at the selected event. */
  panel: ComponentChildren;
}

/** The engine's view of an execution: its plan, its events, and its state after any of them. */
export function HistoryTab({ record, explanation, trace, replay, step, panel }: Props) {
  const { events } = trace;
  const { state, latest, version, last, isPast } = replay;
  const now = useNow();
  const choose = useCallback(
    (next: number) => setQuery({ view: 'history', version: next >= last ? null : String(next) }),
    [last],
  );
  const isLive = !hasEnded(latest.status);
  const entry = events.find((one) => one.version === version);
  return (
    <>
      <Identifiers record={record} />
      {explanation && <ExplanationList items={explanation} />}
      {!trace.isComplete && (
        <p class="reading" role="status">
          <progress max={record.version} value={events.length} aria-label="Events loaded" />
          {events.length.toLocaleString('en')} of {record.version?.toLocaleString('en')} events loaded
        </p>
      )}
      {entry && (
        <div class="player">
          <Player events={events} version={version} choose={choose} />
          <p>
            <b>
              {events.indexOf(entry) + 1} of {events.length}
            </b>{' '}
            <span>{clock(entry.at, now)}</span> <span>{eventSummary(entry)}</span>
          </p>
          <span class="player-end">
            {isPast && (
              <button type="button" class="main" onClick={() => choose(last)}>
                Show {isLive ? 'current' : 'final'} state
              </button>
            )}
            {may('evidence.read') && <Evidence id={record.executionId} />}
            <CopyLink />
          </span>
        </div>
      )}
      <Findings label="Plan errors" title="Why the plan was rejected" findings={latest.findings} />
      <Findings label="Plan warnings" title="Plan warnings" findings={record.warnings ?? []} />
      <div class={step ? 'split' : undefined}>
        {latest.steps.size > 0 && (
          <PlanTimeline
            {...{ state, latest, events, version, choose }}
            end={isLive ? now : latest.at}
            chosen={step?.itemOf ?? step?.id}
          />
        )}
        {panel}
        {events.length > 0 && (
          <Events events={events} version={entry ? version : Number.POSITIVE_INFINITY} choose={choose} />
        )}
      </div>
    </>
  );
}

function Identifiers({ record }: { record: ExecutionRecord }) {
  const fields = {
    'Execution ID': record.executionId,
    Channel: record.channelKey,
    'Event source': record.cloudEvent?.source,
    'Event ID': record.cloudEvent?.id,
    Mode: record.mode,
    'Error code': record.failure?.code,
    'Plan hash': record.planHash,
  };
  return (
    <dl class="identifiers">
      {Object.entries(fields).map(
        ([name, value]) =>
          value && (
            <div key={name}>
              <dt>{name}</dt>
              <dd>
                <code>{value}</code>
              </dd>
            </div>
          ),
      )}
    </dl>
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

import { get, may, mayFor } from '../api/client';
import type { ExecutionRecord } from '../api/types';
import { stepLink } from '../model/approval';
import type { CastVote, State, StepState } from '../model/history';
import { actionName, describeApprovers, isTimer, RESOLUTIONS, stepLabel } from '../model/labels';
import { duration } from '../model/time';
import { BatchStatus, ItemsNeedingAttention } from './batch';
import { Cedar } from './cedar';
import { Deputies, useDeputyPeriodKey } from './deputies';
import { useLoad } from './load';
import { StatusBadge } from './plan-timeline';
import { canResolve, Resolve } from './resolve';
import { RetryFromStep } from './retry';
import { SendSignal } from './signal';
import { Risk, StatusIcon } from './status-icon';
import { NotWaiting, StepApproval } from './step-approval';
import { Age, Timestamp } from './time';
import { Reasons, UntrustedText } from './untrusted-text';
import { Value } from './value';

interface Props {
  id: string;
  state: State;
  step: StepState;
  /** The step that compensates this step if the run fails. */
  compensation: StepState | undefined;
  isPast: boolean;
  policyVersion: string | undefined;
  /** The current record from the server. */
  record: ExecutionRecord | undefined;
  refresh: () => void;
}

/** The details of one step at the selected point in the history. */
export function StepPanel({ id, state, step, compensation, isPast, policyVersion, record, refresh }: Props) {
  const summary = isPast ? undefined : record?.steps?.find((one) => one.id === step.id);
  const periodKey = useDeputyPeriodKey(summary?.approval?.deputies ?? []);
  const label = stepLabel(step);
  const attempts = step.spans.filter((span) => span.kind === 'run' && !step.batch);
  // `StepApproval` displays the current inputs, their corrections and the policy's reason.
  const pending = isPast || !may('execution.read') ? undefined : step.block;
  const hasWaited = step.spans.some((span) => span.kind === 'person');
  return (
    <section class="panel" aria-label={`Step ${step.id}`}>
      <header>
        <h2>
          <bdi>{step.id}</bdi>
        </h2>
        <StatusBadge {...label} />
        <code title={step.uses}>{actionName(step.uses, step.action)}</code>
        <Risk tier={step.tier} />
      </header>
      {step.itemOf && (
        <p>
          Part of the batch <a href={stepLink(id, step.itemOf)}>{step.itemOf}</a>
        </p>
      )}
      <ItemsNeedingAttention {...{ id, state, step }} />
      {step.block && (
        <div class="panel-vote">
          {!pending && (
            <div>
              <Reasons text={step.block.reason} />
            </div>
          )}
          <p>
            Waiting for {describeApprovers(step.block.eligible, step.block.quorum)}
            {step.block.expiresAt !== undefined && (
              <>
                {' '}
                until <Timestamp at={step.block.expiresAt} />
              </>
            )}
            .{summary?.approval && <Deputies of={summary.approval} />}
          </p>
          {pending && (
            <StepApproval
              key={pending.id}
              id={id}
              stepId={step.id}
              blockId={pending.id}
              revision={`${record?.version} ${periodKey}`}
              refresh={refresh}
            />
          )}
        </div>
      )}
      {!isPast && !step.block && hasWaited && <NotWaiting stepId={step.id} />}
      {step.queuedFor && (
        <p class="notice">
          Waiting for a free slot: <code>{step.queuedFor.of}</code> has a concurrency limit of{' '}
          {step.queuedFor.max}.
        </p>
      )}
      {summary?.awaitedSignal && (
        <p class="notice">
          Waiting for the signal <code>{summary.awaitedSignal}</code>.
        </p>
      )}
      {summary?.awaitedSignal && mayFor('execution.signal', record?.actor) && (
        <SendSignal executionId={id} name={summary.awaitedSignal} refresh={refresh} />
      )}
      {summary?.dueAt && isTimer(step) && (
        <p class="notice">
          Waiting until <Timestamp at={summary.dueAt} />.
        </p>
      )}
      {step.error && (
        <p class="note note-failed">
          <b>{step.error.code}</b> {step.error.message && <UntrustedText text={step.error.message} />}
        </p>
      )}
      {step.continued && <p>The run continued after this failure, as the plan specifies.</p>}
      {step.lastPoll && (
        <>
          <h3>Last poll</h3>
          {step.lastPoll.message && !step.error && <Reasons text={step.lastPoll.message} />}
          {step.lastPoll.output !== undefined && <Value value={step.lastPoll.output} form="data" />}
        </>
      )}
      {step.corrected && !pending && (
        <p class="note">
          <b>{step.corrected.by}</b> corrected the inputs at <Timestamp at={step.corrected.at} />
          {step.corrected.reason && (
            <>
              : <UntrustedText text={step.corrected.reason} />
            </>
          )}
        </p>
      )}
      {step.resolved && (
        <p class="note">
          <b>{step.resolved.by}</b> resolved this step as {RESOLUTIONS[step.resolved.resolution]} at{' '}
          <Timestamp at={step.resolved.at} />
          {step.resolved.reason && (
            <>
              : <UntrustedText text={step.resolved.reason} />
            </>
          )}
        </p>
      )}
      {record && summary && may('execution.resolve') && canResolve(record, summary) && (
        <Resolve record={record} step={summary} refresh={refresh} />
      )}
      {record && summary?.mayHaveBeenDone && !(may('execution.resolve') && canResolve(record, summary)) && (
        <p class="quiet">
          You cannot resolve this step now. Resolving requires the grant <code>execution.resolve</code>, and
          may require an approver other than the requester.
        </p>
      )}
      {record && summary && <RetryFromStep record={record} step={summary} refresh={refresh} />}
      {step.skippedBecause ? (
        <p class="note">
          Skipped: <UntrustedText text={step.skippedBecause} />
        </p>
      ) : (
        step.when && (
          <p>
            Runs only if <code>{step.when}</code>
          </p>
        )
      )}
      {step.undoes && (
        <p>
          Compensates <bdi>{step.undoes}</bdi>
        </p>
      )}
      {compensation && step.isBatch && (
        <p>
          Compensation for each item: <code>{actionName(compensation.uses, compensation.action)}</code>
        </p>
      )}
      {compensation && !step.isBatch && (
        <p>
          {step.status === 'compensated' ? 'Compensated by' : 'If the run fails, this step is compensated by'}{' '}
          <a href={stepLink(id, compensation.id)}>
            <code title={compensation.uses}>{actionName(compensation.uses, compensation.action)}</code>
          </a>
        </p>
      )}
      {!pending && <BatchStatus {...{ id, state, step }} />}
      {!pending && !step.batch && (
        <>
          <h3>Inputs</h3>
          {step.inputs === undefined ? (
            <Hidden />
          ) : (
            <Value value={step.inputs} form={step.areInputsKnown ? 'known' : 'planned'} />
          )}
        </>
      )}
      {!step.batch && (step.status === 'completed' || step.status === 'compensated') && (
        <>
          <h3>Output</h3>
          {Boolean(step.deviations?.length || summary?.outputDeviations) && (
            <div class="note">
              <b>The output does not match its schema.</b>
              <ul>
                {step.deviations?.map(({ path, message }) => (
                  <li key={path + message}>
                    <UntrustedText text={`${path || '/'}: ${message}`} />
                  </li>
                ))}
              </ul>
            </div>
          )}
          {step.output === undefined ? <Hidden /> : <Value value={step.output} />}
        </>
      )}
      {step.native !== undefined && (
        <details>
          <summary>Native result</summary>
          <Value value={step.native} form="data" />
        </details>
      )}
      {step.castVotes.length > 0 && (
        <>
          <h3>Votes</h3>
          <ul class="votes">
            {step.castVotes.map((vote) => (
              <Vote key={vote.at} vote={vote} />
            ))}
          </ul>
        </>
      )}
      {attempts.length > 0 && (
        <>
          <h3>Attempts</h3>
          <ol class="attempts">
            {attempts.map((span) => (
              <li key={span.from}>
                <b>{span.attempt}</b>
                <Timestamp at={span.from} />
                <span>
                  {span.to !== undefined ? (
                    duration(span.to - span.from)
                  ) : isPast ? (
                    'running'
                  ) : (
                    <Age at={span.from} />
                  )}
                  {span.isTakeover && ', taken over from another process'}
                  {span.isFailed && ', failed'}
                </span>
              </li>
            ))}
          </ol>
        </>
      )}
      {step.verdict && may('policy.read') && <Rule id={id} step={step} policyVersion={policyVersion} />}
    </section>
  );
}

const Hidden = () => <p class="quiet">You do not have permission to view this.</p>;

function Vote({ vote }: { vote: CastVote }) {
  const seen = [vote.inputsDigest && 'these inputs', vote.planHash && 'this plan']
    .filter(Boolean)
    .join(' and ');
  return (
    <li>
      <StatusIcon tone={vote.isApproval ? 'done' : 'refused'} />
      <div>
        <b>{vote.by}</b>
        {vote.via && ` (via ${vote.via})`} {vote.isApproval ? 'approved' : 'rejected'} at{' '}
        <Timestamp at={vote.at} />
        {vote.note && (
          <q>
            <UntrustedText text={vote.note} />
          </q>
        )}
        {seen && (
          <small title={`Inputs ${vote.inputsDigest ?? '–'}, plan ${vote.planHash ?? '–'}`}>
            Bound to {seen}
          </small>
        )}
      </div>
    </li>
  );
}

const SETTLED_MS = 250;

function Rule({
  id,
  step,
  policyVersion,
}: {
  id: string;
  step: StepState;
  policyVersion: string | undefined;
}) {
  const { value, error } = useLoad(`${step.id} ${step.policyIds}`, async (signal) => {
    // Debounce, because the step changes rapidly while the slider moves.
    await new Promise((resolve) => setTimeout(resolve, SETTLED_MS));
    signal.throwIfAborted();
    return get<'policy.explain'>(`/v1/executions/${id}/policy`, { stepId: step.id }, signal);
  });
  const policies = value?.policies ?? [];
  const verdict = {
    autonomous: 'This step can run automatically',
    assist: 'This step requires approval',
    blocked: 'Policy denies this step',
  };
  return (
    <>
      <h3>Policy decision</h3>
      <p>{step.verdict && verdict[step.verdict]}.</p>
      {step.reasons.length > 0 && <Reasons text={step.reasons.join('; ')} />}
      {policies.map((policy) => (
        <details key={policy.id} class="rule" open={policies.length === 1}>
          <summary>
            <b>{policy.id}</b>
            <small>{policy.file}</small>
          </summary>
          {policy.text && <Cedar source={policy.text} />}
        </details>
      ))}
      {policyVersion && (
        <p>
          <a href={`/policies?bundle=${policyVersion}&file=${policies[0]?.file ?? ''}`}>
            View the full policy in effect at the time
          </a>
        </p>
      )}
      {error !== undefined && <p class="quiet">Could not load the policy source.</p>}
    </>
  );
}

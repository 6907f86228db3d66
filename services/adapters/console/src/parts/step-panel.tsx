import { actionOfStep } from '../api/catalog';
import { get, may, mayReview } from '../api/client';
import { type Json, stringifyJson } from '../api/json';
import type { CallSummary, ExecutionRecord } from '../api/types';
import { stepLink } from '../model/approval';
import type { CastVote, State, StepState } from '../model/history';
import { actionName, describeApprovers, isTimer, RESOLUTIONS, stepLabel } from '../model/labels';
import { duration } from '../model/time';
import { BatchStatus, ItemsNeedingAttention } from './batch';
import { CallTitle, StepName } from './call';
import { Cedar } from './cedar';
import { Deputies, useDeputyPeriodKey } from './deputies';
import { InputView } from './input-view';
import { useLoad } from './load';
import { RetryFromStep } from './retry';
import { Risk, StatusBadge, StatusIcon } from './status-icon';
import { NotWaiting, StepApproval } from './step-approval';
import { Age, Timestamp } from './time';
import { Reasons, UntrustedText } from './untrusted-text';
import { Value } from './value';

interface Props {
  /** The current record and calls from the server. */
  record: ExecutionRecord;
  calls: CallSummary[];
  state: State;
  step: StepState;
  /** The step that compensates this step if the run fails. */
  compensation: StepState | undefined;
  isPast: boolean;
  /** Whether to show the step as the engine stores it, with its ID, error code and attempts. */
  isTechnical: boolean;
  hasHeader: boolean;
  refresh: () => void;
}

/** The details of one step at the selected point in the history. */
export function StepPanel(props: Props) {
  const { record, calls, state, step, compensation, isPast, isTechnical, hasHeader, refresh } = props;
  const id = record.executionId;
  const summary = isPast ? undefined : record.steps?.find((one) => one.id === step.id);
  const call = isTechnical ? undefined : calls.find(({ stepId }) => stepId === step.id);
  const periodKey = useDeputyPeriodKey(summary?.approval?.deputies ?? []);
  const action = useLoad(`${step.uses} ${isTechnical}`, async () =>
    isTechnical ? undefined : actionOfStep(step),
  ).value;
  const showInputs = (inputs: Json) =>
    action && !isTechnical ? (
      <InputView
        inputs={inputs}
        definition={{ ...action, inputSchema: action.input, amountInputs: [], sensitiveInputs: {} }}
      />
    ) : (
      <Value value={inputs} />
    );
  const attempts = step.spans.filter((span) => span.kind === 'run' && !step.batch);
  // `StepApproval` displays the current inputs, their corrections and the policy's reason.
  const pending = isPast || !mayReview() ? undefined : step.block;
  // Someone who follows a notification's link expects a vote. Other readers need only the outcome.
  const isVoteOver =
    !isPast &&
    !step.block &&
    step.spans.some((span) => span.kind === 'person') &&
    !summary?.mayHaveBeenDone &&
    may('execution.approve') &&
    new URLSearchParams(location.search).has('step');
  return (
    <section class="panel" aria-label={`Step ${step.id}`}>
      {hasHeader && call && !pending && (
        <h2>
          <CallTitle call={call} />
        </h2>
      )}
      {hasHeader && !call && (
        <header>
          <h2>
            <bdi>{step.id}</bdi>
          </h2>
          <StatusBadge {...stepLabel(step)} />
          <code title={step.uses}>{actionName(step.uses, step.action)}</code>
          <Risk tier={step.tier} />
        </header>
      )}
      {step.itemOf && (
        <p>
          Part of the batch{' '}
          <a href={stepLink(id, step.itemOf)}>
            <StepName id={step.itemOf} calls={calls} />
          </a>
        </p>
      )}
      <ItemsNeedingAttention {...{ id, state, step, calls }} />
      {step.block && (
        <div class="panel-vote">
          {!call && !pending && (
            <div>
              <Reasons text={step.block.reason} />
            </div>
          )}
          {(!pending || summary?.approval?.deputies) && (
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
          )}
          {pending && (
            <StepApproval
              key={pending.id}
              id={id}
              stepId={step.id}
              blockId={pending.id}
              revision={`${record.version} ${periodKey}`}
              refresh={refresh}
            />
          )}
        </div>
      )}
      {isVoteOver && <NotWaiting />}
      {summary?.dueAt && isTimer(step) && (
        <p class="notice">
          Waiting until <Timestamp at={summary.dueAt} />.
        </p>
      )}
      {step.error && !call && (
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
          <b>{step.resolved.by}</b> resolved this call as {RESOLUTIONS[step.resolved.resolution]} at{' '}
          <Timestamp at={step.resolved.at} />
          {step.resolved.reason && (
            <>
              : <UntrustedText text={step.resolved.reason} />
            </>
          )}
        </p>
      )}
      {summary && hasHeader && <RetryFromStep {...{ record, calls, refresh }} step={summary} />}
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
          Reverses <StepName id={step.undoes} calls={calls} />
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
      {!pending && <BatchStatus {...{ id, state, step, showInputs }} />}
      {!pending && !step.batch && (
        <>
          <h3>Inputs</h3>
          {step.inputs === undefined ? (
            <Hidden />
          ) : step.areInputsKnown || !hasBindings(step.inputs) ? (
            showInputs(step.inputs)
          ) : (
            <Value value={step.inputs} form="planned" />
          )}
        </>
      )}
      {step.questions?.map(({ request, response }, index) => (
        <div key={index}>
          <h3>Question from the tool</h3>
          {request === undefined ? <Hidden /> : <Value value={request} />}
          {response !== undefined && (
            <>
              <h3>Answer</h3>
              <Value value={response} />
            </>
          )}
        </div>
      ))}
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
      {isTechnical && step.native !== undefined && (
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
              <Vote key={vote.at} vote={vote} isTechnical={isTechnical} />
            ))}
          </ul>
        </>
      )}
      {isTechnical && attempts.length > 0 && (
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
      {step.verdict && may('policy.read') && (
        <details class="panel-rules" open={isTechnical}>
          <summary>Rules that applied</summary>
          <Rule id={id} step={step} policyVersion={state.policyVersion} />
        </details>
      )}
    </section>
  );
}

/** Whether planned inputs refer to other values, with a field such as `$from`. */
const hasBindings = (inputs: Json) => stringifyJson(inputs).includes('"$');

const Hidden = () => <p class="quiet">You do not have permission to view this.</p>;

function Vote({ vote, isTechnical }: { vote: CastVote; isTechnical: boolean }) {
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
        {seen && isTechnical && (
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
    autonomous: step.needsConfirmation
      ? 'This call requires the end user’s confirmation'
      : 'This call can run automatically',
    assist: 'This call requires approval',
    blocked: 'A rule denies this call',
  };
  return (
    <>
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

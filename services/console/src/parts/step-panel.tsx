import { get, may } from '../api/client';
import type { ExecutionRecord, PolicyExplanation } from '../api/types';
import { stepLink } from '../model/approval';
import type { Ballot as Cast, StepState } from '../model/history';
import { duration } from '../model/time';
import { actionName, RESOLUTIONS, stepStanding, voters } from '../model/words';
import { Cedar } from './cedar';
import { Deputies, useShift } from './deputies';
import { useLoad } from './load';
import { maySay, Resolve } from './resolve';
import { Reasons, Said } from './said';
import { Risk, Signal } from './signal';
import { NotWaiting, StepApproval } from './step-approval';
import { Age, When } from './time';
import { Standing } from './track-map';
import { Value } from './value';

interface Props {
  id: string;
  step: StepState;
  /** What undoes it if the run fails. */
  undoing: StepState | undefined;
  isPast: boolean;
  policyVersion: string | undefined;
  /** As the server tells it now. */
  record: ExecutionRecord | undefined;
  again: () => void;
}

/** Everything about one step at the moment that is shown. */
export function StepPanel({ id, step, undoing, isPast, policyVersion, record, again }: Props) {
  const summary = isPast ? undefined : record?.steps?.find((one) => one.id === step.id);
  const shift = useShift(summary?.approval?.deputies ?? []);
  const standing = stepStanding(step);
  const tries = step.spans.filter((span) => span.kind === 'run');
  // `StepApproval` displays the current inputs, their corrections and the policy's reason.
  const pending = isPast ? undefined : step.block;
  const hasWaited = step.spans.some((span) => span.kind === 'person');
  return (
    <section class="panel" aria-label={`Step ${step.id}`}>
      <header>
        <h2>
          <bdi>{step.id}</bdi>
        </h2>
        <Standing {...standing} />
        <code title={step.uses}>{actionName(step.uses, step.action)}</code>
        <Risk tier={step.tier} />
      </header>
      {step.block && (
        <div class="panel-vote">
          {!pending && <Reasons text={step.block.reason} />}
          <p>
            Waits for {voters(step.block.eligible, step.block.quorum)}
            {step.block.expiresAt !== undefined && (
              <>
                {' '}
                until <When at={step.block.expiresAt} />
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
              revision={`${record?.version} ${shift}`}
              again={again}
            />
          )}
        </div>
      )}
      {!isPast && !pending && hasWaited && <NotWaiting stepId={step.id} />}
      {summary?.awaitedSignal && (
        <p class="notice">
          Waiting for the signal <code>{summary.awaitedSignal}</code>.
        </p>
      )}
      {step.error && (
        <p class="note note-failed">
          <b>{step.error.code}</b> {step.error.message && <Said text={step.error.message} />}
        </p>
      )}
      {step.corrected && !pending && (
        <p class="note">
          <b>{step.corrected.by}</b> corrected the inputs at <When at={step.corrected.at} />
          {step.corrected.reason && (
            <>
              : <Said text={step.corrected.reason} />
            </>
          )}
        </p>
      )}
      {step.resolved && (
        <p class="note">
          <b>{step.resolved.by}</b> said at <When at={step.resolved.at} /> that it{' '}
          {RESOLUTIONS[step.resolved.resolution]}
          {step.resolved.reason && (
            <>
              : <Said text={step.resolved.reason} />
            </>
          )}
        </p>
      )}
      {record && summary && may('execution.resolve') && maySay(record, summary) && (
        <Resolve record={record} step={summary} again={again} />
      )}
      {step.skippedBecause ? (
        <p class="note">
          Skipped: <Said text={step.skippedBecause} />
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
          Undoes <bdi>{step.undoes}</bdi>
        </p>
      )}
      {undoing && (
        <p>
          {step.status === 'compensated' ? 'Undone by' : 'If the run fails, it is undone by'}{' '}
          <a href={stepLink(id, undoing.id)}>
            <code title={undoing.uses}>{actionName(undoing.uses, undoing.action)}</code>
          </a>
        </p>
      )}
      {!pending && (
        <>
          <h3>Inputs</h3>
          {step.inputs === undefined ? (
            <Hidden />
          ) : (
            <Value value={step.inputs} form={step.areInputsKnown ? 'known' : 'planned'} />
          )}
        </>
      )}
      {(step.status === 'completed' || step.status === 'compensated') && (
        <>
          <h3>Output</h3>
          {Boolean(step.deviations?.length || summary?.outputDeviations) && (
            <div class="note">
              <b>The output does not match its schema.</b>
              <ul>
                {step.deviations?.map(({ path, message }) => (
                  <li key={path + message}>
                    <Said text={`${path || '/'}: ${message}`} />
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
      {step.ballots.length > 0 && (
        <>
          <h3>Votes</h3>
          <ul class="votes">
            {step.ballots.map((ballot) => (
              <Vote key={ballot.at} ballot={ballot} />
            ))}
          </ul>
        </>
      )}
      {tries.length > 0 && (
        <>
          <h3>Attempts</h3>
          <ol class="attempts">
            {tries.map((span) => (
              <li key={span.from}>
                <b>{span.attempt}</b>
                <When at={span.from} />
                <span>
                  {span.to !== undefined ? (
                    duration(span.to - span.from)
                  ) : isPast ? (
                    'under way'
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

const Hidden = () => <p class="quiet">Your grants do not show you this.</p>;

function Vote({ ballot }: { ballot: Cast }) {
  const seen = [ballot.inputsDigest && 'these inputs', ballot.planHash && 'this plan']
    .filter(Boolean)
    .join(' and ');
  return (
    <li>
      <Signal tone={ballot.isFor ? 'done' : 'refused'} />
      <div>
        <b>{ballot.by}</b> {ballot.isFor ? 'approved' : 'rejected'} at <When at={ballot.at} />
        {ballot.note && (
          <q>
            <Said text={ballot.note} />
          </q>
        )}
        {seen && (
          <small title={`Inputs ${ballot.inputsDigest ?? '–'}, plan ${ballot.planHash ?? '–'}`}>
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
    // Steps pass by quickly while the slider moves.
    await new Promise((resolve) => setTimeout(resolve, SETTLED_MS));
    signal.throwIfAborted();
    return get<PolicyExplanation>(`/v1/executions/${id}/policy`, { stepId: step.id }, signal);
  });
  const policies = value?.policies ?? [];
  const verdict = { autonomous: 'It may run by itself', assist: 'It needs people', blocked: 'It is blocked' };
  return (
    <>
      <h3>The rule that decided</h3>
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
            The whole policy of that time
          </a>
        </p>
      )}
      {error !== undefined && <p class="quiet">Its text cannot be loaded now.</p>}
    </>
  );
}

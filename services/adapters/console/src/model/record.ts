/** Facts that the execution record reports and the console does not derive from events. */
import type { ExecutionRecord, Resolution, StepSummary } from '../api/types';
import type { State } from './history';

/** Adds the awaited signals to the latest state. */
export function withRecord(state: State, record: ExecutionRecord | undefined): State {
  if (!record) return state;
  const steps = new Map(state.steps);
  for (const { id, awaitedSignal } of record.steps ?? []) {
    const step = steps.get(id);
    if (step && awaitedSignal) steps.set(id, { ...step, awaitedSignal });
  }
  return { ...state, steps };
}

const RESUMABLE = ['STEP_FAILED', 'SKILL_UNAVAILABLE', 'DEADLINE_EXCEEDED', 'APPROVAL_EXPIRED'];

/** Whether a retry without `from` resumes the plan. Otherwise it is rejected or retries the compensations. */
export function retryResumesPlan(record: ExecutionRecord): boolean {
  if (record.mayRetry === false) return false;
  if (!record.unfinishedCompensations?.length) return true;
  const hasCompensated = record.steps?.some(
    (step) => step.status === 'compensated' || step.batch?.compensated || (step.undoes && step.attempts > 0),
  );
  return RESUMABLE.includes(record.failure?.code ?? '') && !hasCompensated;
}

/** The IDs of the other failed steps that run again when `step` is resolved or retried. */
export function retriedWith(record: ExecutionRecord, step: StepSummary): string[] {
  if (record.status !== 'failed' || step.undoes || !retryResumesPlan(record)) return [];
  return (record.steps ?? [])
    .filter((one) => one.status === 'failed' && one.id !== step.id)
    .filter((one) => !one.batch && !one.continued && !one.undoes && !one.mayHaveBeenDone)
    .map(({ id }) => id);
}

export interface ResolutionChoice {
  resolution: Resolution;
  label: string;
  consequence: string;
  /** The label of the submit button, if the choice sends the call. */
  confirm?: string;
  /** Whether the outcome is only recorded. */
  staysStopped?: boolean;
}

/** The resolutions that the server accepts for a step. It rejects `retry` during a rollback. */
export function resolutionChoices(record: ExecutionRecord, step: StepSummary): ResolutionChoice[] {
  const isRollback = record.status === 'stopping';
  const done = (consequence: string): ResolutionChoice => ({
    resolution: 'done',
    label: 'It happened',
    consequence,
  });
  const notDone = (consequence: string): ResolutionChoice => ({
    resolution: 'not_done',
    label: 'It did not happen',
    consequence,
  });
  const retry = isRollback ? [] : [RETRY];
  if (step.undoes) {
    return [
      done('The original effect was reversed. This call is not sent again.'),
      notDone('The original effect remains. The rollback continues.'),
      ...retry,
    ];
  }
  if (isRollback) {
    return [done('The rollback reverses it, if it can.'), notDone('The rollback has nothing to reverse.')];
  }
  const leave = record.status === 'failed' ? [LEAVE] : [];
  return [done('The call is recorded as done, and is not sent again.'), SEND_AGAIN, ...leave, ...retry];
}

const SEND_AGAIN: ResolutionChoice = {
  resolution: 'not_done',
  label: 'It did not happen: send it again',
  consequence: 'The tool receives the same call again, usually without a new vote.',
  confirm: 'Send again',
};

const LEAVE: ResolutionChoice = {
  resolution: 'not_done',
  label: 'It did not happen: leave it',
  consequence: 'Nothing is sent. The call is recorded as not done.',
  staysStopped: true,
};

const RETRY: ResolutionChoice = {
  resolution: 'retry',
  label: 'I cannot tell: send it again anyway',
  consequence: 'The effect may happen twice. Any required approval is requested again.',
  confirm: 'Send again',
};

/** Whether another step may read this step's output. The server makes the final decision. */
export function isOutputNeeded({ steps = [] }: ExecutionRecord, step: StepSummary): boolean {
  const own = [step.id, step.itemOf];
  return steps
    .filter(({ id, itemOf }) => !own.includes(id) && !itemOf)
    .some(({ needs = [], undoes, when }) =>
      own.some((id) => id && (needs.includes(id) || undoes === id || when?.includes(id))),
    );
}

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

type Choices = Partial<Record<Resolution, [label: string, consequence: string]>>;

/** The resolutions that the server accepts for a step. It rejects `retry` during a rollback. */
export function resolutionChoices(record: Pick<ExecutionRecord, 'status'>, step: StepSummary): Choices {
  const isRollback = record.status === 'stopping';
  const retry: Choices = isRollback
    ? {}
    : {
        retry: ['Retry anyway', 'The effect may happen twice. Any required approval is requested again.'],
      };
  if (step.undoes) {
    return {
      done: [
        'Mark as done',
        `The effect of ${step.undoes} was reversed. The compensation does not run again.`,
      ],
      not_done: [
        'Mark as not done',
        `The effect of ${step.undoes} was not reversed. The rollback continues.`,
      ],
      ...retry,
    };
  }
  if (isRollback) {
    return {
      done: [
        'Mark as done',
        'The step is recorded as completed. The rollback runs its compensation, if any.',
      ],
      not_done: ['Mark as not done', 'The step had no effect and needs no compensation.'],
    };
  }
  return {
    done: [
      'Mark as done',
      'The call took effect. It is not sent again, and the request continues with this output.',
    ],
    not_done: ['Mark as not done', 'The call had no effect, so it is sent again.'],
    ...retry,
  };
}

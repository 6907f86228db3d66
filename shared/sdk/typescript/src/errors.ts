import type { ExecutionRecord, Finding } from './operations.js';

/** The base class of all errors in this package. Each has a stable code and an actionable message. */
export class ControlPlaneError extends Error {
  override name = 'ControlPlaneError';

  constructor(
    readonly code: string,
    message: string,
    /** Every problem found in the request, each with its path. */
    readonly findings: Finding[] = [],
    /** The HTTP status, if the API rejected the request. */
    readonly status?: number,
  ) {
    const lines = findings.map((each) => `\n  ${each.path || '/'}: ${each.message} (${each.code})`);
    // A single finding is often already part of the message.
    const isSaid = findings.length === 1 && message.includes(findings[0]?.message ?? '');
    super(`${code}: ${message}${isSaid ? '' : lines.join('')}`);
  }
}

/** The API rejected the request. */
export class Refused extends ControlPlaneError {
  override name = 'Refused';
}

/** The control plane did not respond within the client's retry period (`patienceMs`). */
export class Unreachable extends ControlPlaneError {
  override name = 'Unreachable';

  constructor(message: string) {
    super('UNREACHABLE', message);
  }
}

/** The wait timed out while the execution was still running. You can wait for it again. */
export class StillRunning extends ControlPlaneError {
  override name = 'StillRunning';

  constructor(
    readonly executionId: string,
    /** What the execution is waiting for, such as `approval` when it needs votes. */
    readonly waitsFor: string[],
  ) {
    const reason = waitsFor.length > 0 ? ` and is waiting for: ${waitsFor.join(', ')}` : '';
    super('STILL_RUNNING', `execution ${executionId} has not finished${reason}`);
  }
}

/** The execution finished unsuccessfully, or its plan was rejected. */
export class ExecutionFailed extends ControlPlaneError {
  override name = 'ExecutionFailed';
  /** The steps with an unknown outcome: their effect may have occurred. */
  readonly mayHaveBeenDone: string[];

  constructor(
    readonly execution: ExecutionRecord,
    /** The outputs of the steps that completed before the failure. */
    readonly outputs: Record<string, unknown>,
  ) {
    const { executionId, failure, findings = [], mayHaveBeenDone = [], status } = execution;
    const message = failure?.message ?? `execution ${executionId} is ${status}`;
    const said = findings.length > 1 ? `the plan has ${findings.length} errors` : message;
    super(failure?.code ?? status, said, findings);
    this.mayHaveBeenDone = mayHaveBeenDone;
  }
}

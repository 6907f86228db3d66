/** The base class of all errors in this package. Each has a stable code and an actionable message. */
export class ControlPlaneError extends Error {
    code;
    findings;
    status;
    name = 'ControlPlaneError';
    constructor(code, message, 
    /** Every problem found in the request, each with its path. */
    findings = [], 
    /** The HTTP status, if the API rejected the request. */
    status) {
        const lines = findings.map((each) => `\n  ${each.path || '/'}: ${each.message} (${each.code})`);
        // A single finding is often already part of the message.
        const isSaid = findings.length === 1 && message.includes(findings[0]?.message ?? '');
        super(`${code}: ${message}${isSaid ? '' : lines.join('')}`);
        this.code = code;
        this.findings = findings;
        this.status = status;
    }
}
/** The API rejected the request. */
export class Refused extends ControlPlaneError {
    name = 'Refused';
}
/** The control plane did not respond within the client's retry period (`patienceMs`). */
export class Unreachable extends ControlPlaneError {
    name = 'Unreachable';
    constructor(message) {
        super('UNREACHABLE', message);
    }
}
/** The wait timed out while the execution was still running. You can wait for it again. */
export class StillRunning extends ControlPlaneError {
    executionId;
    waitsFor;
    name = 'StillRunning';
    constructor(executionId, 
    /** What the execution is waiting for, such as `approval` when it needs votes. */
    waitsFor) {
        const reason = waitsFor.length > 0 ? ` and is waiting for: ${waitsFor.join(', ')}` : '';
        super('STILL_RUNNING', `execution ${executionId} has not finished${reason}`);
        this.executionId = executionId;
        this.waitsFor = waitsFor;
    }
}
/** The execution finished unsuccessfully, or its plan was rejected. */
export class ExecutionFailed extends ControlPlaneError {
    execution;
    outputs;
    name = 'ExecutionFailed';
    /** The steps with an unknown outcome: their effect may have occurred. */
    mayHaveBeenDone;
    constructor(execution, 
    /** The outputs of the steps that completed before the failure. */
    outputs) {
        const { executionId, failure, findings = [], mayHaveBeenDone = [], status } = execution;
        const message = failure?.message ?? `execution ${executionId} is ${status}`;
        const said = findings.length > 1 ? `the plan has ${findings.length} errors` : message;
        super(failure?.code ?? status, said, findings);
        this.execution = execution;
        this.outputs = outputs;
        this.mayHaveBeenDone = mayHaveBeenDone;
    }
}

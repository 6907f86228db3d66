import type { ExecutionRecord, Finding } from './operations.js';
/** The base class of all errors in this package. Each has a stable code and an actionable message. */
export declare class ControlPlaneError extends Error {
    readonly code: string;
    /** Every problem found in the request, each with its path. */
    readonly findings: Finding[];
    /** The HTTP status, if the API rejected the request. */
    readonly status?: number | undefined;
    name: string;
    constructor(code: string, message: string, 
    /** Every problem found in the request, each with its path. */
    findings?: Finding[], 
    /** The HTTP status, if the API rejected the request. */
    status?: number | undefined);
}
/** The API rejected the request. */
export declare class Refused extends ControlPlaneError {
    name: string;
}
/** The control plane did not respond within the client's retry period (`patienceMs`). */
export declare class Unreachable extends ControlPlaneError {
    name: string;
    constructor(message: string);
}
/** The wait timed out while the execution was still running. You can wait for it again. */
export declare class StillRunning extends ControlPlaneError {
    readonly executionId: string;
    /** What the execution is waiting for, such as `approval` when it needs votes. */
    readonly waitsFor: string[];
    name: string;
    constructor(executionId: string, 
    /** What the execution is waiting for, such as `approval` when it needs votes. */
    waitsFor: string[]);
}
/** The execution finished unsuccessfully, or its plan was rejected. */
export declare class ExecutionFailed extends ControlPlaneError {
    readonly execution: ExecutionRecord;
    /** The outputs of the steps that completed before the failure. */
    readonly outputs: Record<string, unknown>;
    name: string;
    /** The steps with an unknown outcome: their effect may have occurred. */
    readonly mayHaveBeenDone: string[];
    constructor(execution: ExecutionRecord, 
    /** The outputs of the steps that completed before the failure. */
    outputs: Record<string, unknown>);
}

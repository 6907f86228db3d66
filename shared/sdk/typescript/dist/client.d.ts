import type { ApprovalSummary, ExecutionRecord, Mode, Operations } from './operations.js';
import { type Tool } from './tools.js';
export interface Settings {
    /** Defaults to CONTROL_PLANE_URL. */
    url?: string;
    /** Defaults to CONTROL_PLANE_TOKEN. If this is a function, it is called for each request. */
    token?: string | (() => string | Promise<string>);
    /** Defaults to the token's workspace. */
    workspace?: string;
    /** How long a request is retried while the API is unavailable. Defaults to 60 s. */
    patienceMs?: number;
}
export interface Intent {
    draft?: object;
    /** The name of a playbook in an installed skill. */
    playbook?: string;
    params?: object;
    mode?: Mode;
    /** Reusing a key returns the same execution. Defaults to a random key. */
    idempotencyKey?: string;
}
export interface Waiting {
    /** How long to wait before throwing `StillRunning`. */
    timeoutMs?: number;
    signal?: AbortSignal;
}
/** A completed execution. */
export interface Outcome {
    execution: ExecutionRecord;
    /** Outputs by step ID. Empty if the caller is not allowed to read other principals' payloads. */
    outputs: Record<string, unknown>;
}
/** The credential for reporting the outcome of a call. Protect it like a password. */
export interface Ticket {
    executionId: string;
    stepId: string;
    token: string;
}
/** A call that has paused its run. Approvers vote at `url`. */
export interface PendingCall {
    executionId: string;
    url: string;
}
type Input<Name extends keyof Operations> = Operations[Name]['input'];
type Output<Name extends keyof Operations> = Operations[Name]['output'];
type Options = {
    idempotencyKey?: string;
    signal?: AbortSignal;
};
type Asked<Given> = object extends Given ? [input?: Given, options?: Options] : [input: Given, options?: Options];
export declare class ControlPlane {
    #private;
    constructor({ url, token, workspace, patienceMs }?: Settings);
    /** Returns the URL of an execution in the console. */
    consoleUrl(executionId: string): string;
    /** Submits an intent and returns its execution ID. */
    submit(text: string, intent?: Intent): Promise<string>;
    /** Waits for an execution to finish. Throws `ExecutionFailed` if it does not complete successfully. */
    wait(executionId: string, { timeoutMs, signal }?: Waiting): Promise<Outcome>;
    /** Waits until each call of a paused run can run, or has ended. */
    waitToResume(calls: readonly {
        executionId: string;
    }[], { timeoutMs, signal }?: Waiting): Promise<void>;
    /** Returns the installed actions as tool definitions for a language model. */
    tools(filter?: {
        text?: string;
        skill?: string;
    }): Promise<Tool[]>;
    /** Runs a model's tool call through the control plane and returns the output. */
    call(tool: string | Tool, given: object | string, options?: Waiting & {
        text?: string;
        idempotencyKey?: string;
    }): Promise<unknown>;
    /** Lists the approvals pending the caller's vote, or all pending approvals if `everyones` is true. */
    approvals({ everyones }?: {
        everyones?: boolean | undefined;
    }): Promise<ApprovalSummary[]>;
    /** Approves exactly the plan and inputs that the approval shows. */
    approve(approval: ApprovalSummary, note?: string): Promise<void>;
    reject(approval: ApprovalSummary, reason: string): Promise<void>;
    /** Calls any API operation. */
    ask<Name extends keyof Operations>(operation: Name, ...[input, options]: Asked<Input<Name>>): Promise<Output<Name>>;
}
export {};

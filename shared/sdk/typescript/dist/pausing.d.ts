/**
 * Pauses and resumes runs of the Vercel AI SDK with its tool approvals. The messages are the whole state: the control
 * plane finds a call by its `toolCallId`, so nothing in them can replace a vote.
 */
import type { ControlPlane, PendingCall, Waiting } from './client.js';
import type { Operations } from './operations.js';
type Response = Operations['call.authorize']['output'];
type Tools = Record<string, {
    inputSchema: unknown;
    needsApproval?: unknown;
}>;
/** A `ModelMessage` of the AI SDK. */
export interface Message {
    role: string;
    content: unknown;
}
export interface ApprovalMessage {
    role: 'tool';
    content: {
        type: 'tool-approval-response';
        approvalId: string;
        approved: boolean;
    }[];
}
/** What the AI SDK passes to a tool along with its input. */
export interface CallOptions {
    toolCallId?: string;
    messages?: readonly Message[];
    abortSignal?: AbortSignal;
}
interface Gate {
    plane: ControlPlane;
    /** Requests a decision without starting the call. */
    check(input: unknown, options: CallOptions): Promise<Response>;
    /** The tool's own `needsApproval`. */
    own: unknown;
}
/** Returns the calls in a conversation that are waiting for an approver or a hold. */
export declare function pendingCalls(tools: Tools, messages: readonly Message[]): Promise<PendingCall[]>;
/**
 * Waits for the votes on a paused run, and returns the messages that resume it. Your application must still respond to
 * a request that a tool's own `needsApproval` made. `context` is the run's `experimental_context`.
 */
export declare function resume<Own extends Message>(tools: Tools, messages: readonly Own[], { timeoutMs, signal, context }?: Waiting & {
    context?: unknown;
}): Promise<(Own | ApprovalMessage)[]>;
/** Returns the `needsApproval` of a governed tool. */
export declare function approvalCheck(gate: Gate): (input: unknown, options: CallOptions) => Promise<boolean>;
export declare function isResumed({ toolCallId, messages }: CallOptions): boolean;
export declare function isLongWait({ isHeld, waitingFor }: Response): boolean;
export {};

/** Governs tools that run in this process. */
import type { ControlPlane } from './client.js';
import { ControlPlaneError } from './errors.js';
import type { Operations } from './operations.js';
type Response = Operations['call.authorize']['output'];
/** A tool in the format of the Vercel AI SDK. */
export interface LocalTool {
    description?: unknown;
    /** A Zod 4 schema or another Standard JSON Schema, the result of `jsonSchema()`, or a plain JSON Schema. */
    inputSchema: unknown;
    outputSchema?: unknown;
    needsApproval?: unknown;
    execute?: ((...parameters: never[]) => unknown) | undefined;
    toModelOutput?: ((...parameters: never[]) => unknown) | undefined;
}
export interface GovernOptions {
    /** How long a call waits for approval. Defaults to two minutes. */
    waitMs?: number;
    /** Whether a call that waits for an approver or a hold pauses its run instead. Requires version 6 of the AI SDK. */
    pause?: boolean;
    /**
     * Whether a call that is not allowed throws `NotAllowed`, instead of returning a message for the model. A tool with
     * an `outputSchema` always throws it, because applications render its results without checking them.
     */
    throws?: boolean;
    /** Returns whether an error means that the tool had no effect. Any other error leaves the outcome unknown. */
    hadNoEffect?: (error: unknown) => boolean;
}
/** The tool was not called. */
export declare class NotAllowed extends ControlPlaneError {
    readonly executionId: string;
    constructor({ decision, executionId }: Response, message: string);
}
/**
 * Returns tools that run only if policy allows it. Each becomes the action of `skillKey` with the same name, and
 * receives a copy of its input, so that the input cannot change after the request.
 */
export declare function govern<Tools extends Record<string, LocalTool>>(plane: ControlPlane, skillKey: string, tools: Tools, { waitMs, pause, throws, hadNoEffect }?: GovernOptions): Tools;
export {};

/** Passes the updates of a streaming tool on to its framework. */
export type Emit = (update: unknown) => Promise<void>;
/** The AI SDK must know whether a tool streams before the call is allowed, so only its declaration can show that. */
export declare function isStreaming(execute: unknown): boolean;
/**
 * Starts a call. Awaiting the result gives its output, and iterating gives its updates, of which the last is the output.
 * If the reader stops early, the call still runs to its end and is reported.
 */
export declare function withUpdates(call: (emit: Emit) => Promise<unknown>): Promise<unknown> & AsyncIterable<unknown>;

/**
 * Converts a tool's input to the JSON that policy evaluates and approvers see. The JSON comes from what a value
 * contains, never from its `toJSON`, and a value that cannot be read completely is rejected.
 */
/** A value that no other code can change, and its JSON. */
export interface Snapshot {
    value: unknown;
    json: unknown;
}
/** Reads each field once, so that a getter or a proxy cannot give the tool another value. */
export declare function snapshot(input: unknown): Snapshot;
export declare function isEqual(one: unknown, other: unknown): boolean;
/** Returns whether a result contains work that may still run, such as a promise in a list. */
export declare function isUnfinished(result: unknown, seen?: Set<unknown>): boolean;
export declare function isThenable(value: unknown): value is PromiseLike<unknown>;
/** Returns whether iterating runs the tool's work, as with a generator. */
export declare function isStream(value: unknown): value is AsyncIterable<unknown> | Iterable<unknown>;
/** An operator can confirm a call without its output. An error would invite the caller to repeat the call. */
export declare function warnIfOmitted(subject: string, output: unknown): void;

import type { Ticket } from './client.js';
/** How to handle a call. */
export type Next = {
    do: 'act';
    isInDoubt: boolean;
} | {
    do: 'answer';
    answer: string;
} | {
    do: 'nothing';
    isInDoubt: boolean;
};
/**
 * Stores the outcome of each call by idempotency key. With a file, the records survive restarts: each line holds the
 * latest state of one key. Only one process at a time may use a file.
 */
export declare class Memory {
    #private;
    constructor(path?: string);
    /** Decides how to handle a call, and marks it as in progress if the handler should run. */
    begin(key: string, run: string, ticket: Ticket, may: {
        repeat: boolean;
        act: boolean;
    }, attempt?: number): Next;
    /** Records an accepted call. Returns its response, which is the result if that has already been reported. */
    accepted(key: string, answer: string, withinMs: number): string;
    end(key: string, state: 'done' | 'failed' | 'unknown', answer?: string): void;
    ticket(key: string): Ticket | undefined;
    /**
     * Returns the ticket of an expired call, if a report belongs to one. `answer` is absent for a failure. Without
     * `attempt`, a failure must not end the current call, and a second output shows a second effect.
     */
    expiredTicket(key: string, attempt?: number, answer?: string): Ticket | undefined;
}

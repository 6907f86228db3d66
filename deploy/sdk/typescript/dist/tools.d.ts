import type { ActionSummary } from './operations.js';
/** An installed action, as language models are told of their tools. */
export interface Tool {
    name: string;
    description: string;
    /** The JSON Schema of the arguments. */
    schema: Record<string, unknown>;
    /** The action's name in drafts, such as `support.refunds/refund`. */
    uses: string;
    action: ActionSummary;
}
export declare function toolsOf(actions: ActionSummary[]): Promise<Tool[]>;
/** The action of a tool. `actions` are all that are installed. */
export declare function usesOf(name: string, actions: ActionSummary[]): Promise<string>;
/** The arguments of a call, which some models give as text. */
export declare function argumentsOf(uses: string, given: object | string): object;
/** The inputs of a step that pass these arguments unchanged. Arguments that refer to a secret stay plan syntax. */
export declare function asData(given: object): object;
export declare function hexadecimal(bytes: Uint8Array): string;

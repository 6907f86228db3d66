import type { ActionSummary } from './operations.js';
/** An installed action, as a tool definition for a language model. */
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
/** Returns the action for a tool name. `actions` must list all installed actions. */
export declare function usesOf(name: string, actions: ActionSummary[]): Promise<string>;
/** Returns the arguments of a call, which some models pass as a JSON string. */
export declare function argumentsOf(uses: string, given: object | string): object;
/** Returns step inputs that pass the arguments unchanged. Arguments that reference a secret remain plan syntax. */
export declare function asData(given: object): object;
export declare function hexadecimal(bytes: Uint8Array): string;

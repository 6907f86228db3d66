/** A skill whose manifest is derived from its handlers' schemas. `controlplane skill dev` installs and runs it. */
import { Accepted, type Call, type Connect, Failure } from './worker.js';
export { type Call, Failure } from './worker.js';
type Validation<Value> = {
    value: Value;
    issues?: undefined;
} | {
    issues: readonly {
        message: string;
        path?: readonly (PropertyKey | {
            key: PropertyKey;
        })[];
    }[];
};
/** A schema that implements Standard Schema and Standard JSON Schema, as those of Zod 4.2 and later do. */
export interface Schema<Json, Parsed> {
    '~standard': {
        types?: {
            input: Json;
            output: Parsed;
        };
        validate(value: unknown): Validation<Parsed> | Promise<Validation<Parsed>>;
        jsonSchema: Record<'input' | 'output', (options: {
            target: 'draft-2020-12';
        }) => Record<string, unknown>>;
    };
}
/** An action as in a manifest, including further fields such as `amount`, but with typed schemas. */
export interface ActionDefinition<Inputs, Output> {
    input: Schema<unknown, Inputs>;
    output: Schema<Output, object>;
    effect: 'read' | 'write' | 'external' | 'money' | 'irreversible';
    risk: 'low' | 'medium' | 'high';
    description?: string;
    remembersKeys?: boolean;
    [field: string]: unknown;
}
export interface PlaybookDefinition {
    steps: object[];
    params?: Schema<unknown, unknown>;
    phrases?: string[];
    description?: string;
}
/** The actions and playbooks of one skill. */
export declare class Skill {
    #private;
    readonly key: string;
    /** The `metadata` of the manifest. */
    readonly metadata: {
        description: string;
        actions: Record<string, object>;
        playbooks: Record<string, object>;
    };
    constructor(key: string, description?: string);
    action<Inputs, Output extends object>(name: string, definition: ActionDefinition<Inputs, Output>, handler: (inputs: Inputs, call: Call) => NoInfer<Output> | Accepted | Promise<NoInfer<Output> | Accepted>): this;
    playbook(name: string, { steps, params, ...fields }: PlaybookDefinition): this;
    /** Serves the actions until SIGTERM or Ctrl-C. `memory` is the file that stores the outcomes of calls. */
    run(connect: Connect, memory?: string): Promise<void>;
    /** Reports the outcome of an accepted call. Only the process that runs the skill can do this. */
    report(key: string, outcome: object | Failure, attempt: number): Promise<void>;
}

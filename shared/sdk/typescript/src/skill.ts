/** A skill whose manifest is derived from its handlers' schemas. `controlplane skill dev` installs and runs it. */

import { once } from 'node:events';
import { Accepted, type Call, type Connect, Failure, OutcomeUnknown, Worker } from './worker.js';

export { type Call, Failure } from './worker.js';

type Validation<Value> =
  | { value: Value; issues?: undefined }
  | { issues: readonly { message: string; path?: readonly (PropertyKey | { key: PropertyKey })[] }[] };

/** A schema that implements Standard Schema and Standard JSON Schema, as those of Zod 4.2 and later do. */
export interface Schema<Json, Parsed> {
  '~standard': {
    types?: { input: Json; output: Parsed };
    validate(value: unknown): Validation<Parsed> | Promise<Validation<Parsed>>;
    jsonSchema: Record<'input' | 'output', (options: { target: 'draft-2020-12' }) => Record<string, unknown>>;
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
export class Skill {
  /** The `metadata` of the manifest. */
  readonly metadata: {
    description: string;
    actions: Record<string, object>;
    playbooks: Record<string, object>;
  };
  readonly #handlers = new Map<string, { run: (call: Call) => Promise<object>; mayRepeat: boolean }>();
  #worker?: Worker;

  constructor(
    readonly key: string,
    description = '',
  ) {
    this.metadata = { description, actions: {}, playbooks: {} };
  }

  action<Inputs, Output extends object>(
    name: string,
    definition: ActionDefinition<Inputs, Output>,
    handler: (inputs: Inputs, call: Call) => NoInfer<Output> | Accepted | Promise<NoInfer<Output> | Accepted>,
  ): this {
    if (this.#handlers.has(name))
      throw new Error(`the action \`${name}\` is declared twice: rename one of them`);
    // An interrupted effect is repeated automatically only if its author opts in.
    const { input, output, effect, remembersKeys = effect === 'read' } = definition;
    this.metadata.actions[name] = {
      ...definition,
      remembersKeys,
      input: closed(input),
      output: jsonSchema(output, 'output'),
    };
    const run = async (call: Call) => {
      const inputs = await parse(input, call.inputs, (it) => new Failure('INVALID_INPUTS', it));
      try {
        const result = await handler(inputs, call);
        if (result instanceof Accepted) return result;
        // Parsing removes the fields that the schema does not declare.
        return await parse(output, result, (it) => new Error(`invalid output: ${it}`));
      } catch (error) {
        if (error instanceof Failure) throw error;
        console.error(error);
        const Kind = effect === 'read' ? Failure : OutcomeUnknown;
        throw new Kind('HANDLER_ERROR', "the handler failed: see the worker's log");
      }
    };
    this.#handlers.set(name, { run, mayRepeat: remembersKeys });
    return this;
  }

  playbook(name: string, { steps, params, ...fields }: PlaybookDefinition): this {
    this.metadata.playbooks[name] = {
      ...fields,
      params: params ? closed(params) : { type: 'object' },
      draft: { steps },
    };
    return this;
  }

  /** Serves the actions until SIGTERM or Ctrl-C. `memory` is the file that stores the outcomes of calls. */
  async run(connect: Connect, memory = '.calls.jsonl'): Promise<void> {
    // `skill dev` reads the description, and sends a line once it has installed it and stopped the previous worker.
    const marker = process.env.CONTROL_PLANE_DESCRIBE;
    if (marker) {
      process.stdout.write(`${marker}${JSON.stringify({ key: this.key, metadata: this.metadata })}\n`);
      await once(process.stdin, 'data');
    }
    const worker = new Worker({ memory, workspace: process.env.CONTROL_PLANE_WORKSPACE });
    for (const [name, { run, mayRepeat }] of this.#handlers)
      worker.action(`${this.key}/${name}`, run, { mayRepeat });
    this.#worker = worker;
    await worker.run(connect);
  }

  /** Reports the outcome of an accepted call. Only the process that runs the skill can do this. */
  async report(key: string, outcome: object | Failure, attempt: number): Promise<void> {
    if (!this.#worker) throw new Error('the skill is not running in this process: call `run` first');
    await this.#worker.report(key, outcome, attempt);
  }
}

function jsonSchema(schema: Schema<unknown, unknown>, side: 'input' | 'output'): Record<string, unknown> {
  const converter = schema?.['~standard']?.jsonSchema;
  if (!converter) throw new TypeError('a schema is missing or has no JSON Schema: use Zod 4.2 or later');
  return converter[side]({ target: 'draft-2020-12' });
}

/** Rejects unknown fields. The parser would drop them, although an approver has seen them. */
function closed(schema: Schema<unknown, unknown>): object {
  const json = jsonSchema(schema, 'input');
  return 'properties' in json ? { additionalProperties: false, ...json } : json;
}

async function parse<Parsed>(
  schema: Schema<unknown, Parsed>,
  value: unknown,
  error: (problems: string) => Error,
): Promise<Parsed> {
  const result = await schema['~standard'].validate(value);
  if (!result.issues) return result.value;
  const problems = result.issues.map(({ path = [], message }) => {
    const keys = path.map((it) => String(typeof it === 'object' ? it.key : it));
    return `\`/${keys.join('/')}\`: ${message}`;
  });
  throw error(problems.join('; '));
}

/** A skill whose manifest is derived from its handlers' schemas. `controlplane skill dev` installs and runs it. */
import { once } from 'node:events';
import { Accepted, Failure, OutcomeUnknown, Worker } from './worker.js';
export { Failure } from './worker.js';
/** The actions and playbooks of one skill. */
export class Skill {
    key;
    /** The `metadata` of the manifest. */
    metadata;
    #handlers = new Map();
    #worker;
    constructor(key, description = '') {
        this.key = key;
        this.metadata = { description, actions: {}, playbooks: {} };
    }
    action(name, definition, handler) {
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
        const run = async (call) => {
            const inputs = await parse(input, call.inputs, (it) => new Failure('INVALID_INPUTS', it));
            try {
                const result = await handler(inputs, call);
                if (result instanceof Accepted)
                    return result;
                // Parsing removes the fields that the schema does not declare.
                return await parse(output, result, (it) => new Error(`invalid output: ${it}`));
            }
            catch (error) {
                if (error instanceof Failure)
                    throw error;
                console.error(error);
                const Kind = effect === 'read' ? Failure : OutcomeUnknown;
                throw new Kind('HANDLER_ERROR', "the handler failed: see the worker's log");
            }
        };
        this.#handlers.set(name, { run, mayRepeat: remembersKeys });
        return this;
    }
    playbook(name, { steps, params, ...fields }) {
        this.metadata.playbooks[name] = {
            ...fields,
            params: params ? closed(params) : { type: 'object' },
            draft: { steps },
        };
        return this;
    }
    /** Serves the actions until SIGTERM or Ctrl-C. `memory` is the file that stores the outcomes of calls. */
    async run(connect, memory = '.calls.jsonl') {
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
    async report(key, outcome, attempt) {
        if (!this.#worker)
            throw new Error('the skill is not running in this process: call `run` first');
        await this.#worker.report(key, outcome, attempt);
    }
}
function jsonSchema(schema, side) {
    const converter = schema?.['~standard']?.jsonSchema;
    if (!converter)
        throw new TypeError('a schema is missing or has no JSON Schema: use Zod 4.2 or later');
    return converter[side]({ target: 'draft-2020-12' });
}
/** Rejects unknown fields. The parser would drop them, although an approver has seen them. */
function closed(schema) {
    const json = jsonSchema(schema, 'input');
    return 'properties' in json ? { additionalProperties: false, ...json } : json;
}
async function parse(schema, value, error) {
    const result = await schema['~standard'].validate(value);
    if (!result.issues)
        return result.value;
    const problems = result.issues.map(({ path = [], message }) => {
        const keys = path.map((it) => String(typeof it === 'object' ? it.key : it));
        return `\`/${keys.join('/')}\`: ${message}`;
    });
    throw error(problems.join('; '));
}

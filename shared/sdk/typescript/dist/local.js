/** Governs tools that run in this process. */
import { ControlPlaneError, Refused } from './errors.js';
import { parseExact, stringifyExact } from './json.js';
import { hexadecimal } from './tools.js';
const WAIT_MS_MAX = 15_000;
/** The longest wait of one request if the call can be aborted. */
const ABORTABLE_WAIT_MS = 1000;
const ERROR_CHARS_MAX = 1000;
/** The tool was not called. */
export class NotAllowed extends ControlPlaneError {
    executionId;
    constructor({ decision, executionId }, message) {
        super(decision.toUpperCase(), message);
        this.executionId = executionId;
    }
}
/** Returns tools that run only if policy allows it. Each becomes the action of `skillKey` with the same name. */
export function govern(plane, skillKey, tools, { waitMs = 120_000, throws = false, hadNoEffect } = {}) {
    const governed = Object.entries(tools).map(([action, tool]) => {
        if (!tool.execute)
            throw new TypeError(`the tool \`${action}\` has no \`execute\` function to govern`);
        const run = tool.execute.bind(tool);
        const execute = async (input, options) => {
            const token = hexadecimal(crypto.getRandomValues(new Uint8Array(32)));
            const inputs = toJson(input ?? {});
            const request = { skillKey, action, inputs, token, proposal: await proposalOf(tools) };
            const response = await authorize(plane, request, waitMs, options?.abortSignal);
            if (response.decision === 'completed') {
                const note = `The call was not run again: ${response.reason}.`;
                return throws ? response.output : { note, result: response.output };
            }
            if (response.decision !== 'allowed') {
                const message = describe(plane, response);
                if (throws)
                    throw new NotAllowed(response, message);
                return message;
            }
            const ticket = { executionId: response.executionId, token };
            let hasStarted = false;
            let output;
            try {
                const allowed = await allowedInput(tool, input, response.inputs);
                hasStarted = true;
                output = await finalOutput(run(allowed, options));
            }
            catch (error) {
                const message = String(error)
                    .slice(0, ERROR_CHARS_MAX)
                    .replace(/\p{Surrogate}/gu, '');
                const mayHaveBeenDone = hasStarted && !hadNoEffect?.(error);
                await report(plane, { ...ticket, outcome: 'failed', error: message, mayHaveBeenDone });
                if (error instanceof Error && !isEqual(inputs, response.inputs)) {
                    const note = `An approver changed the arguments to ${stringifyExact(response.inputs)}.`;
                    // Some errors, such as `DOMException`, have no setter for their message.
                    Reflect.defineProperty(error, 'message', { value: `${error.message} (${note})` });
                }
                throw error;
            }
            await report(plane, { ...ticket, outcome: 'completed', output });
            if (throws || isEqual(inputs, response.inputs))
                return output;
            return { note: 'An approver changed the arguments.', arguments: response.inputs, result: output };
        };
        return [action, { ...tool, execute }];
    });
    return Object.fromEntries(governed);
}
async function authorize(plane, request, waitMs, signal) {
    const until = Date.now() + waitMs;
    const waitMax = signal ? ABORTABLE_WAIT_MS : WAIT_MS_MAX;
    for (let earlier = {};;) {
        // A request is never aborted, because it may already have claimed the call.
        signal?.throwIfAborted();
        const left = Math.ceil(Math.min(Math.max(until - Date.now(), 0), waitMax));
        const response = await plane.ask('call.authorize', { ...request, ...earlier, waitMs: left });
        const { executionId, decision } = response;
        if (decision === 'allowed' && signal?.aborted) {
            const error = 'the agent was aborted just before the call was allowed';
            const failure = { outcome: 'failed', errorCode: 'NOT_RUN', error, mayHaveBeenDone: false };
            await report(plane, { executionId, token: request.token, ...failure });
            throw signal.reason;
        }
        if (decision !== 'pending' || Date.now() >= until)
            return response;
        earlier = { executionId };
    }
}
function describe(plane, response) {
    const { decision, reason = decision, executionId, isDuplicate } = response;
    const message = `The call was not run: ${reason.replace(/\.$/, '')}.`;
    if (decision !== 'pending')
        return message;
    if (isDuplicate)
        return `${message} Do not repeat it, unless the user wants it done twice.`;
    const link = plane.consoleUrl(executionId);
    return `${message} Give the user this link: ${link} Repeat the call later with the same arguments.`;
}
async function proposalOf(tools) {
    const actions = Object.entries(tools).map(async ([name, { description, inputSchema }]) => {
        const schema = inputSchema;
        const standard = schema['~standard'];
        if (standard && !standard.jsonSchema) {
            throw new TypeError(`cannot convert the schema of \`${name}\` to JSON Schema: use Zod 4.2 or later`);
        }
        const input = standard?.jsonSchema?.input({ target: 'draft-2020-12' }) ?? (await schema.jsonSchema) ?? schema;
        return [name, typeof description === 'string' ? { input, description } : { input }];
    });
    return { actions: Object.fromEntries(await Promise.all(actions)) };
}
/**
 * Returns the input for the tool, whose JSON is exactly `allowed`. The framework has already parsed `input`, so its
 * unchanged fields are kept: parsing them again would apply the schema's transforms twice.
 */
async function allowedInput(tool, input, allowed) {
    if (isEqual(toJson(input ?? {}), allowed))
        return input;
    const parsed = await tool.inputSchema['~standard']?.validate(allowed);
    if (!parsed)
        return allowed;
    if (parsed.issues)
        throw new TypeError(`invalid correction: ${parsed.issues[0]?.message}`);
    const field = (object, name) => Object(object)[name];
    const names = Object.keys({ ...Object(parsed.value), ...Object(allowed) });
    const fields = names.map((name) => {
        for (const value of [field(parsed.value, name), field(input, name)]) {
            if (isEqual(toJson(value ?? null), field(allowed, name) ?? null))
                return [name, value];
        }
        const changed = stringifyExact(field(parsed.value, name) ?? null);
        throw new TypeError(`invalid correction: the tool's schema would change \`${name}\` to ${changed}`);
    });
    return Object.fromEntries(fields);
}
function toJson(value) {
    return parseExact(stringifyExact(value));
}
function isEqual(one, other) {
    if (typeof one !== 'object' || typeof other !== 'object' || !one || !other)
        return one === other;
    const fields = Object.entries(one);
    return (Array.isArray(one) === Array.isArray(other) &&
        fields.length === Object.keys(other).length &&
        fields.every(([name, value]) => isEqual(value, other[name])));
}
/** Runs a streaming tool to its end, so that its report covers everything that it did. */
async function finalOutput(result) {
    if (!(Symbol.asyncIterator in Object(result)))
        return result;
    let last;
    for await (last of result)
        ;
    return last;
}
/** Never throws, because the tool has already run and its result must not be lost. */
async function report(plane, outcome) {
    try {
        await plane.ask('call.report', outcome).catch((error) => {
            const isInvalid = error instanceof Refused ? [400, 413].includes(error.status ?? 0) : error instanceof TypeError;
            if (!isInvalid || outcome.outcome !== 'completed')
                throw error;
            return plane.ask('call.report', { ...outcome, output: `the output was not stored: ${error}` });
        });
    }
    catch (error) {
        console.warn(`cannot report execution ${outcome.executionId}, so its outcome is unknown: ${error}`);
    }
}

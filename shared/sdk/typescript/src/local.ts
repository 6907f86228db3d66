/** Governs tools that run in this process. */

import type { ControlPlane } from './client.js';
import { ControlPlaneError, Refused } from './errors.js';
import { parseExact, stringifyExact } from './json.js';
import { CORRECTED, modelOutput, NOT_RUN, NOT_RUN_AGAIN, type ToModelOutput } from './model-output.js';
import type { Operations } from './operations.js';
import { approvalCheck, type CallOptions, isLongWait, isResumed } from './pausing.js';
import { hexadecimal } from './tools.js';
import { type Emit, isStreaming, withUpdates } from './updates.js';
import {
  isEqual,
  isStream,
  isThenable,
  isUnfinished,
  type Snapshot,
  snapshot,
  warnIfOmitted,
} from './values.js';

const WAIT_MS_MAX = 15_000;
/** The longest wait of one request if the call can be aborted. */
const ABORTABLE_WAIT_MS = 1000;
const ERROR_CHARS_MAX = 1000;

type Request = Operations['call.authorize']['input'];
type Response = Operations['call.authorize']['output'];
type Report = Operations['call.report']['input'];
type Execute = (input: unknown, options?: CallOptions) => unknown;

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
export class NotAllowed extends ControlPlaneError {
  readonly executionId: string;

  constructor({ decision, executionId }: Response, message: string) {
    super(decision.toUpperCase(), message);
    this.executionId = executionId;
  }
}

/**
 * Returns tools that run only if policy allows it. Each becomes the action of `skillKey` with the same name, and
 * receives a copy of its input, so that the input cannot change after the request.
 */
export function govern<Tools extends Record<string, LocalTool>>(
  plane: ControlPlane,
  skillKey: string,
  tools: Tools,
  { waitMs = 120_000, pause = false, throws = false, hadNoEffect }: GovernOptions = {},
): Tools {
  const governed = Object.entries(tools).map(([action, tool]) => {
    if (!tool.execute) throw new TypeError(`the tool \`${action}\` has no \`execute\` function to govern`);
    const run = tool.execute.bind(tool) as Execute;
    const requestOf = async ({ json }: Snapshot, options?: CallOptions): Promise<Request> => {
      const inputs = json as Request['inputs'];
      const identity =
        pause && options?.toolCallId ? { callId: options.toolCallId, resume: isResumed(options) } : {};
      return { skillKey, action, inputs, token: newToken(), proposal: await proposalOf(tools), ...identity };
    };
    const call = async (input: unknown, options?: CallOptions, emit?: Emit) => {
      const requested = snapshot(input ?? {});
      const request = await requestOf(requested, options);
      const { inputs } = request;
      const { response, token } = await decide(plane, request, waitMs, options?.abortSignal);
      const returned = (result: unknown) =>
        throws || isEqual(inputs, response.inputs)
          ? result
          : { note: CORRECTED, arguments: response.inputs, result };
      if (response.hasRun) return returned(response.output);
      if (response.decision === 'completed') {
        warnIfOmitted(`execution ${response.executionId}`, response.output);
        const note = `${NOT_RUN_AGAIN}${response.reason}.`;
        return throws ? response.output : { note, result: response.output };
      }
      if (response.decision !== 'allowed') {
        const message = describe(plane, response);
        if (throws || tool.outputSchema) throw new NotAllowed(response, message);
        return message;
      }
      const ticket = { executionId: response.executionId, token };
      let hasStarted = false;
      let output: unknown;
      try {
        const allowed = await allowedInput(tool, requested, response.inputs);
        hasStarted = true;
        output = await finalOutput(run(allowed, options), emit);
      } catch (error) {
        const message = messageOf(error);
        const mayHaveBeenDone = hasStarted && !hadNoEffect?.(error);
        // After the tool's own error, the action's effect decides.
        const wasAborted = error instanceof Error && error.name === 'AbortError';
        const stated = mayHaveBeenDone && !wasAborted ? {} : { mayHaveBeenDone };
        await report(plane, { ...ticket, outcome: 'failed', error: message, ...stated });
        if (error instanceof Error && !isEqual(inputs, response.inputs)) {
          const note = `An approver changed the arguments to ${stringifyExact(response.inputs)}.`;
          // Some errors, such as `DOMException`, have no setter for their message.
          Reflect.defineProperty(error, 'message', { value: `${error.message} (${note})` });
        }
        throw error;
      }
      await report(plane, { ...ticket, ...outcomeOf(output) });
      return returned(output);
    };
    const execute: Execute = (input, options) =>
      isStreaming(tool.execute) ? withUpdates((emit) => call(input, options, emit)) : call(input, options);
    const check = async (input: unknown, options: CallOptions) =>
      plane.ask('call.authorize', { ...(await requestOf(snapshot(input ?? {}), options)), claim: false });
    const pausing = pause ? { needsApproval: approvalCheck({ plane, check, own: tool.needsApproval }) } : {};
    const toModelOutput = modelOutput(tool.toModelOutput?.bind(tool) as ToModelOutput | undefined);
    return [action, { ...tool, execute, toModelOutput, ...pausing }];
  });
  return Object.fromEntries(governed);
}

function newToken(): string {
  return hexadecimal(crypto.getRandomValues(new Uint8Array(32)));
}

/** Returns the decision on a call, and its token. A call of a run that pauses never ends as `pending`. */
async function decide(plane: ControlPlane, first: Request, waitMs: number, signal?: AbortSignal) {
  const pauses = first.callId !== undefined;
  let request = first;
  while (true) {
    const response = await authorize(plane, request, pauses ? 0 : waitMs, signal);
    if (!pauses || response.decision !== 'pending') return { response, token: request.token };
    const { executionId } = response;
    if (isLongWait(response)) {
      console.warn(`the run can no longer pause, so it waits for ${plane.consoleUrl(executionId)}`);
    }
    await plane.waitToResume([response], { signal });
    // A hold can withdraw a call that has started, which uses up its token.
    request = { ...request, executionId, token: response.isHeld ? newToken() : request.token };
  }
}

async function authorize(plane: ControlPlane, request: Request, waitMs: number, signal?: AbortSignal) {
  const until = Date.now() + waitMs;
  const waitMax = signal ? ABORTABLE_WAIT_MS : WAIT_MS_MAX;
  for (let earlier = {}; ; ) {
    // A request is never aborted, because it may already have claimed the call.
    signal?.throwIfAborted();
    const left = Math.ceil(Math.min(Math.max(until - Date.now(), 0), waitMax));
    const response = await plane.ask('call.authorize', { ...request, ...earlier, waitMs: left });
    const { executionId, decision } = response;
    if (decision === 'allowed' && signal?.aborted) {
      const error = 'the agent was aborted just before the call was allowed';
      // A run that can resume keeps its approval.
      const errorCode = request.callId === undefined ? 'NOT_RUN' : 'CALLER_INTERRUPTED';
      const failure = { outcome: 'failed', errorCode, error, mayHaveBeenDone: false } as const;
      await report(plane, { executionId, token: request.token, ...failure });
      throw signal.reason;
    }
    if (decision !== 'pending' || Date.now() >= until) return response;
    earlier = { executionId };
  }
}

function describe(plane: ControlPlane, response: Response): string {
  const { decision, reason = decision, executionId, isDuplicate } = response;
  const message = `${NOT_RUN}${reason.replace(/\.$/, '')}.`;
  if (decision !== 'pending') return message;
  if (isDuplicate) return `${message} Do not repeat it, unless the user wants it done twice.`;
  const link = plane.consoleUrl(executionId);
  return `${message} Give the user this link: ${link} Repeat the call later with the same arguments.`;
}

interface Schema {
  '~standard'?: {
    validate(value: unknown): Validation | Promise<Validation>;
    jsonSchema?: { input(options: { target: string }): unknown };
  };
  jsonSchema?: unknown;
}

interface Validation {
  value?: unknown;
  issues?: readonly { message: string }[] | undefined;
}

/** Resolves the result of `lazySchema()`. Some libraries' schemas are functions themselves. */
function schemaOf(inputSchema: unknown): Schema {
  const isLazy = typeof inputSchema === 'function' && !('~standard' in inputSchema);
  return isLazy ? inputSchema() : (inputSchema as Schema);
}

async function proposalOf(tools: Record<string, LocalTool>): Promise<NonNullable<Request['proposal']>> {
  const actions = Object.entries(tools).map(async ([name, { description, inputSchema }]) => {
    const schema = schemaOf(inputSchema);
    const standard = schema['~standard'];
    if (standard && !standard.jsonSchema) {
      throw new TypeError(`cannot convert the schema of \`${name}\` to JSON Schema: use Zod 4.2 or later`);
    }
    const input =
      standard?.jsonSchema?.input({ target: 'draft-2020-12' }) ?? (await schema.jsonSchema) ?? schema;
    return [name, typeof description === 'string' ? { input, description } : { input }];
  });
  return { actions: Object.fromEntries(await Promise.all(actions)) };
}

/**
 * Returns the input for the tool, whose JSON is exactly `allowed`. The framework has already parsed `input`, so its
 * unchanged fields are kept: parsing them again would apply the schema's transforms twice.
 */
async function allowedInput(tool: LocalTool, requested: Snapshot, allowed: unknown): Promise<unknown> {
  if (isEqual(requested.json, allowed)) return requested.value;
  const parsed = await schemaOf(tool.inputSchema)['~standard']?.validate(allowed);
  if (!parsed) return snapshot(allowed).value;
  if (parsed.issues) throw new TypeError(`invalid correction: ${parsed.issues[0]?.message}`);
  const corrected = snapshot(parsed.value);
  const field = (object: unknown, name: string) => (Object(object) as Record<string, unknown>)[name];
  const names = Object.keys({ ...Object(corrected.json), ...Object(allowed) });
  const fields = names.map((name) => {
    for (const { value, json } of [corrected, requested]) {
      if (isEqual(field(json, name) ?? null, field(allowed, name) ?? null)) return [name, field(value, name)];
    }
    const changed = stringifyExact(field(corrected.json, name) ?? null);
    throw new TypeError(`invalid correction: the tool's schema would change \`${name}\` to ${changed}`);
  });
  return Object.fromEntries(fields);
}

/**
 * Runs a tool to its end, so that its report covers everything that it did. The last item of an asynchronous stream is
 * its output, as in the AI SDK.
 */
async function finalOutput(result: unknown, emit?: Emit): Promise<unknown> {
  const settled = isThenable(result) && !isStream(result) ? await result : result;
  if (!isStream(settled)) return settled;
  if (!(Symbol.asyncIterator in settled)) return [...settled];
  let last: unknown;
  for await (last of settled) await emit?.(last);
  return last;
}

/** Never throws, because the tool has already run. */
function outcomeOf(output: unknown): Omit<Report, 'executionId' | 'token'> {
  try {
    if (isUnfinished(output)) {
      const error =
        'the result contains a promise or a stream, which may still run: await it before you return';
      return { outcome: 'failed', errorCode: 'RESULT_NOT_FINISHED', error, mayHaveBeenDone: true };
    }
    return { outcome: 'completed', output: parseExact(stringifyExact(output ?? null)) };
  } catch (error) {
    return { outcome: 'completed', output: `the output was not stored: ${messageOf(error)}` };
  }
}

function messageOf(error: unknown): string {
  const hasText = typeof Object(error).toString === 'function';
  const text = hasText ? String(error) : 'the tool threw an object without a message';
  return text.slice(0, ERROR_CHARS_MAX).replace(/\p{Surrogate}/gu, '');
}

/** Never throws, because the tool has already run and its result must not be lost. */
async function report(plane: ControlPlane, outcome: Report): Promise<void> {
  try {
    await plane.ask('call.report', outcome).catch((error: unknown) => {
      const isInvalid = error instanceof Refused && [400, 413].includes(error.status ?? 0);
      if (!isInvalid || outcome.outcome !== 'completed') throw error;
      return plane.ask('call.report', { ...outcome, output: `the output was not stored: ${error}` });
    });
  } catch (error) {
    console.warn(`cannot report execution ${outcome.executionId}, so its outcome is unknown: ${error}`);
  }
}

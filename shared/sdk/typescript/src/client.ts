import { ControlPlaneError, ExecutionFailed, Refused, StillRunning, Unreachable } from './errors.js';
import { parseExact, stringifyExact } from './json.js';
import type { ApprovalSummary, ExecutionRecord, Mode, Operations, Problem, Status } from './operations.js';
import { argumentsOf, asData, hexadecimal, type Tool, toolsOf, usesOf } from './tools.js';
import { warnIfOmitted } from './values.js';

/** The response timeout. Some operations wait up to 10 s for another service's decision. */
const ANSWERED_WITHIN_MS = 30_000;
/** A feed sends data every 15 s, so a longer silence means that the connection is lost. */
const FEED_SILENCE_MS = 45_000;
/** HTTP statuses of transient errors. */
const PASSING = new Set([429, 502, 503, 504]);
/** How long the submission of a call waits for its result, before the client follows the feed instead. */
const SUBMIT_WAIT_MS = 1000;
const ENDED = new Set<Status>(['completed', 'failed', 'rejected', 'corrupt']);

export interface Settings {
  /** Defaults to CONTROL_PLANE_URL. */
  url?: string;
  /** Defaults to CONTROL_PLANE_TOKEN. If this is a function, it is called for each request. */
  token?: string | (() => string | Promise<string>);
  /** Defaults to the token's workspace. */
  workspace?: string;
  /** How long a request is retried while the API is unavailable. Defaults to 60 s. */
  patienceMs?: number;
}

export interface Intent {
  draft?: object;
  /** The name of a playbook in an installed skill. */
  playbook?: string;
  params?: object;
  mode?: Mode;
  /** Reusing a key returns the same execution. Defaults to a random key. */
  idempotencyKey?: string;
}

export interface Waiting {
  /** How long to wait before throwing `StillRunning`. */
  timeoutMs?: number;
  signal?: AbortSignal;
}

/** A completed execution. */
export interface Outcome {
  execution: ExecutionRecord;
  /** Outputs by step ID. Empty if the caller is not allowed to read other principals' payloads. */
  outputs: Record<string, unknown>;
}

/** The credential for reporting the outcome of a call. Protect it like a password. */
export interface Ticket {
  executionId: string;
  stepId: string;
  token: string;
}

/** A call that has paused its run. Approvers vote at `url`. */
export interface PendingCall {
  executionId: string;
  url: string;
}

interface Me {
  id: string;
  workspace: string;
}

type Input<Name extends keyof Operations> = Operations[Name]['input'];
type Output<Name extends keyof Operations> = Operations[Name]['output'];
type Options = { idempotencyKey?: string; signal?: AbortSignal };
type Asked<Given> = object extends Given
  ? [input?: Given, options?: Options]
  : [input: Given, options?: Options];

export class ControlPlane {
  readonly #url: string;
  readonly #token: NonNullable<Settings['token']>;
  readonly #patienceMs: number;
  readonly #workspace: string | undefined;
  #me: Promise<Me> | undefined;

  constructor({ url, token, workspace, patienceMs = 60_000 }: Settings = {}) {
    this.#url = (url ?? setting('CONTROL_PLANE_URL', 'url')).replace(/\/+$/, '');
    this.#token = token ?? setting('CONTROL_PLANE_TOKEN', 'token');
    this.#workspace = workspace;
    this.#patienceMs = patienceMs;
    if (!/^https?:\/\//.test(this.#url)) {
      throw new ControlPlaneError('NOT_CONFIGURED', `invalid URL \`${this.#url}\`: use http:// or https://`);
    }
  }

  /** Returns the URL of an execution in the console. */
  consoleUrl(executionId: string): string {
    return `${this.#url}/executions/${executionId}`;
  }

  /** Submits an intent and returns its execution ID. */
  async submit(text: string, intent: Intent = {}): Promise<string> {
    return (await this.#submit(text, intent)).executionId;
  }

  async #submit(text: string, intent: Intent, waitMs?: number): Promise<Output<'intent.submit'>> {
    const { draft, playbook, params = {}, mode, idempotencyKey } = intent;
    const workspaceId = this.#workspace ?? (await this.#whoAmI()).workspace;
    const metadata = playbook === undefined ? undefined : { playbook, params };
    // Retries use the same key, so a lost response does not create a second execution.
    const key = idempotencyKey ?? hexadecimal(crypto.getRandomValues(new Uint8Array(16)));
    const input = { workspaceId, text, draft, metadata, mode, waitMs } as Input<'intent.submit'>;
    return this.ask('intent.submit', input, { idempotencyKey: key });
  }

  /** Waits for an execution to finish. Throws `ExecutionFailed` if it does not complete successfully. */
  async wait(executionId: string, { timeoutMs, signal }: Waiting = {}): Promise<Outcome> {
    const timeout = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs);
    const stop = either(signal, timeout);
    try {
      let told = await this.#told(executionId, undefined, stop);
      while (!ENDED.has(told.execution.status)) {
        const position = await this.#follow(executionId, told.position, stop);
        told = await this.#told(executionId, position, stop);
      }
      return outcomeOf(told);
    } catch (error) {
      if (!timeout?.aborted || signal?.aborted || error instanceof ExecutionFailed) throw error;
      const { execution } = await this.ask('execution.get', { executionId });
      throw new StillRunning(executionId, execution.waitingFor ?? []);
    }
  }

  /** Waits until each call of a paused run can run, or has ended. */
  async waitToResume(
    calls: readonly { executionId: string }[],
    { timeoutMs, signal }: Waiting = {},
  ): Promise<void> {
    const timeout = timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs);
    const stop = either(signal, timeout);
    for (const { executionId } of calls) {
      let atLeast: string | undefined;
      while (true) {
        const { execution, position } = await this.ask('execution.get', { executionId, atLeast }, { signal });
        const { status, waitingFor = [] } = execution;
        if (ENDED.has(status) || waitingFor.includes('caller')) break;
        try {
          atLeast = await this.#follow(executionId, position, stop, 'next event');
        } catch (error) {
          throw timeout?.aborted && !signal?.aborted ? new StillRunning(executionId, waitingFor) : error;
        }
      }
    }
  }

  /** Returns the installed actions as tool definitions for a language model. */
  async tools(filter: { text?: string; skill?: string } = {}): Promise<Tool[]> {
    const actions = await this.#all('action.list', { text: filter.text, skillKey: filter.skill });
    return toolsOf(actions.filter((action) => !action.runsInCaller));
  }

  /** Runs a model's tool call through the control plane and returns the output. */
  async call(
    tool: string | Tool,
    given: object | string,
    options: Waiting & { text?: string; idempotencyKey?: string } = {},
  ): Promise<unknown> {
    let uses = typeof tool === 'string' ? tool : tool.uses;
    if (!uses.includes('/')) uses = await usesOf(uses, await this.#all('action.list', {}));
    const { text = `Call ${uses}`, idempotencyKey, ...waiting } = options;
    const draft = { steps: [{ id: 'call', uses, with: asData(argumentsOf(uses, given)) }] };
    const [began, limitMs] = [Date.now(), Math.max(waiting.timeoutMs ?? SUBMIT_WAIT_MS, 0)];
    const waitMs = Math.floor(Math.min(limitMs, SUBMIT_WAIT_MS));
    const { executionId, result } = await this.#submit(text, { draft, idempotencyKey }, waitMs);
    if (waiting.timeoutMs !== undefined) waiting.timeoutMs = Math.max(limitMs - (Date.now() - began), 1);
    return (result ? outcomeOf(result) : await this.wait(executionId, waiting)).outputs.call;
  }

  /** Lists the approvals pending the caller's vote, or all pending approvals if `everyones` is true. */
  approvals({ everyones = false } = {}): Promise<ApprovalSummary[]> {
    return this.#all('approval.list', { all: everyones });
  }

  /** Approves exactly the plan and inputs that the approval shows. */
  async approve(approval: ApprovalSummary, note?: string): Promise<void> {
    await this.ask('execution.approve', { ...seen(approval), approvedBy: (await this.#whoAmI()).id, note });
  }

  async reject(approval: ApprovalSummary, reason: string): Promise<void> {
    await this.ask('execution.reject', { ...seen(approval), rejectedBy: (await this.#whoAmI()).id, reason });
  }

  /** Calls any API operation. */
  async ask<Name extends keyof Operations>(
    operation: Name,
    ...[input, options = {}]: Asked<Input<Name>>
  ): Promise<Output<Name>> {
    const headers: Record<string, string> = { 'Content-Type': 'application/json' };
    if (options.idempotencyKey !== undefined) headers['Idempotency-Key'] = options.idempotencyKey;
    const request = { method: 'POST', headers, body: stringifyExact(input ?? {}) };
    // Schemas are passed on to model libraries, which cannot serialize a `bigint`.
    const parse = /^(action|skill)\./.test(operation) ? JSON.parse : parseExact;
    return this.#answer(`/v1/${operation}`, request, options.signal, parse);
  }

  #whoAmI(): Promise<Me> {
    this.#me ??= this.#answer<Me>('/v1/me', {}).catch((error) => {
      this.#me = undefined;
      throw error;
    });
    return this.#me;
  }

  async #told(
    executionId: string,
    atLeast: string | undefined,
    signal: AbortSignal | undefined,
  ): Promise<Output<'execution.get'>> {
    try {
      return await this.ask('execution.get', { executionId, atLeast, includePayloads: true }, { signal });
    } catch (error) {
      if (!(error instanceof Refused) || error.code !== 'FORBIDDEN') throw error;
      return this.ask('execution.get', { executionId, atLeast }, { signal });
    }
  }

  async #all<Name extends 'action.list' | 'approval.list'>(
    operation: Name,
    input: Input<Name>,
  ): Promise<Output<Name>['items']> {
    const items: unknown[] = [];
    let cursor: string | undefined;
    do {
      const page = await this.ask<'action.list' | 'approval.list'>(operation, {
        ...input,
        limit: 500,
        cursor,
      });
      items.push(...page.items);
      cursor = page.nextCursor;
    } while (cursor !== undefined);
    return items as Output<Name>['items'];
  }

  /** Reads an execution's feed and returns the last position. */
  async #follow(
    executionId: string,
    begin: string | undefined,
    stop: AbortSignal | undefined,
    until: 'end' | 'next event' = 'end',
  ): Promise<string | undefined> {
    const feed = new Feed(begin);
    while (true) {
      const before = feed.position;
      const headers: Record<string, string> = before === undefined ? {} : { 'Last-Event-ID': before };
      const silence = new Silence();
      try {
        const response = await this.#repeat(() => {
          const signal = either(stop, silence.begin());
          return this.#fetch(`/v1/executions/${executionId}/events`, { headers, signal });
        }, stop);
        if (response.status === 204) return feed.position;
        const reader = response.body?.getReader();
        for (let part = await reader?.read(); part?.value; part = await reader?.read()) {
          feed.take(part.value);
          silence.restart();
          if (until === 'next event' && feed.position !== begin) {
            await reader?.cancel();
            return feed.position;
          }
        }
      } catch (error) {
        // An interrupted feed resumes on a new connection.
        if (stop?.aborted || error instanceof ControlPlaneError) throw error;
      } finally {
        silence.end();
      }
      if (feed.position === before) await pause(200, stop);
    }
  }

  #answer<T>(path: string, request: RequestInit, stop?: AbortSignal, parse = parseExact): Promise<T> {
    return this.#repeat(async () => {
      const signal = either(stop, AbortSignal.timeout(ANSWERED_WITHIN_MS));
      const response = await this.#fetch(path, { ...request, signal });
      const text = await response.text().catch((error) => this.#lost(error));
      try {
        return parse(text) as T;
      } catch {
        throw new Refused('NOT_JSON', 'the response is not from the API: check the URL', [], response.status);
      }
    }, stop);
  }

  async #fetch(path: string, request: RequestInit): Promise<Response> {
    const token = typeof this.#token === 'string' ? this.#token : await this.#token();
    const headers = { ...request.headers, Authorization: `Bearer ${token}` };
    const response = await fetch(this.#url + path, { ...request, headers }).catch((error) =>
      this.#lost(error),
    );
    if (!response.ok) throw await refusal(response);
    return response;
  }

  #lost(error: unknown): never {
    const cause = error instanceof Error ? (error.cause ?? error) : error;
    throw new Unreachable(`cannot reach ${this.#url} (${cause}): check the URL and that the API is up`);
  }

  /** Retries a request until it gets a response. The control plane deduplicates repeated commands. */
  async #repeat<T>(send: () => Promise<T>, stop?: AbortSignal): Promise<T> {
    const until = Date.now() + this.#patienceMs;
    for (let longest = 100; ; longest = Math.min(2 * longest, 5_000)) {
      try {
        return await send();
      } catch (error) {
        stop?.throwIfAborted();
        const isPassing = error instanceof Unreachable || PASSING.has((error as Refused).status ?? 0);
        // Jitter keeps clients that were disconnected together from reconnecting at the same time.
        const after = Math.max(longest * (0.5 + Math.random() / 2), retryAfterMs.get(error as object) ?? 0);
        if (!isPassing || Date.now() + after > until) throw error;
        await pause(after, stop);
      }
    }
  }
}

/** The position in a stream of server-sent events. */
class Feed {
  #next: string | undefined;
  #rest = '';
  readonly #decoder = new TextDecoder();

  constructor(public position: string | undefined) {
    this.#next = position;
  }

  take(part: Uint8Array): void {
    // Search only the new text, because a line can be megabytes long.
    const lines = this.#decoder.decode(part, { stream: true }).split('\n');
    lines[0] = this.#rest + lines[0];
    this.#rest = lines.pop() ?? '';
    for (const line of lines) {
      if (line.startsWith('id: ')) this.#next = line.slice(4);
      else if (line === '') this.position = this.#next;
    }
  }
}

/** Aborts a connection that has stopped receiving data. */
class Silence {
  #controller = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;

  begin(): AbortSignal {
    this.#controller = new AbortController();
    this.restart();
    return this.#controller.signal;
  }

  restart(): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#controller.abort(), FEED_SILENCE_MS);
  }

  end(): void {
    clearTimeout(this.#timer);
  }
}

/** The delay requested by the `Retry-After` header of each rejection. */
const retryAfterMs = new WeakMap<object, number>();

async function refusal(response: Response): Promise<Refused> {
  const text = await response.text().catch(() => '');
  let refused: Refused;
  try {
    const { code, detail, findings }: Problem = JSON.parse(text);
    refused = new Refused(code, detail, findings, response.status);
  } catch {
    const said = text.slice(0, 200).trim() || 'no reason given';
    refused = new Refused(`HTTP_${response.status}`, said, [], response.status);
  }
  retryAfterMs.set(refused, 1000 * (Number(response.headers.get('retry-after')) || 0));
  return refused;
}

function seen({ executionId, stepId, approval }: ApprovalSummary) {
  const { blockId, planHash, inputsDigest } = approval;
  return { executionId, stepId, blockId, planHash, inputsDigest };
}

function either(...signals: (AbortSignal | undefined)[]): AbortSignal | undefined {
  const given = signals.filter((signal) => signal !== undefined);
  return given.length > 1 ? AbortSignal.any(given) : given[0];
}

function pause(ms: number, stop: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    const end = () => {
      clearTimeout(timer);
      reject(stop?.reason);
    };
    const timer = setTimeout(() => {
      stop?.removeEventListener('abort', end);
      resolve();
    }, ms);
    if (stop?.aborted) end();
    else stop?.addEventListener('abort', end, { once: true });
  });
}

function setting(name: string, argument: string): string {
  // Browsers have no environment.
  const value = (globalThis as { process?: { env: Record<string, string | undefined> } }).process?.env[name];
  if (value) return value;
  throw new ControlPlaneError('NOT_CONFIGURED', `pass \`${argument}\` or set ${name}`);
}

/** Returns the outcome of a finished execution, or throws if it did not complete. */
function outcomeOf({ execution, values = [] }: Output<'execution.get'>): Outcome {
  const done = values.filter((step) => 'output' in step);
  const outputs = Object.fromEntries(done.map((step) => [step.stepId, step.output]));
  if (execution.status !== 'completed') throw new ExecutionFailed(execution, outputs);
  for (const { id, resolved } of execution.steps ?? []) {
    if (resolved?.resolution === 'done')
      warnIfOmitted(`step ${id} of execution ${execution.executionId}`, outputs[id]);
  }
  return { execution, outputs };
}

/** A worker that serves a skill's actions over NATS by calling handler functions. */

import { readFileSync } from 'node:fs';
import { parseBrokerUrl } from './broker-url.js';
import { ControlPlane } from './client.js';
import { ControlPlaneError } from './errors.js';
import { parseExact, stringifyExact } from './json.js';
import { Memory } from './memory.js';

export { ControlPlaneError } from './errors.js';

/** The worker disconnects after three intervals of silence, because the broker's host can fail without notice. */
const PING_INTERVAL_MS = 3_000;
/** Only the executor may call a worker. A consumer can also make the broker deliver stored messages to any subject. */
const CALLER_INBOX = '_INBOX_executor.';
/**
 * A call that cannot start within this time is returned. The control plane sends it again for up to `BUSY_WAIT_MS`,
 * unless it has been held or cancelled.
 */
const START_WINDOW_MS = 1_000;
const BUSY_WAIT_MS = 15 * 60 * 1_000;

const OTHER_VERSION = JSON.stringify({
  error: { code: 'NOT_SERVED', message: 'this worker runs another version of the skill', retryable: false },
  unavailable: { waitMs: BUSY_WAIT_MS },
});

const LATE = JSON.stringify({
  error: { code: 'CALL_LATE', message: 'the call reached the worker too late to start', retryable: true },
  unavailable: { waitMs: BUSY_WAIT_MS },
});
/** The number of cancellations that are kept. A call that a cancellation has overtaken arrives within seconds. */
const CANCELLATIONS_MAX = 1_024;
/** How long a worker waits for the broker during shutdown. */
const CONFIRMED_WITHIN_MS = 2_000;

/** Thrown by a handler to report that the effect did not occur. */
export class Failure extends Error {
  override name = 'Failure';
  readonly retryable: boolean;

  constructor(
    readonly code: string,
    message: string,
    { retryable = false } = {},
  ) {
    super(message);
    this.retryable = retryable;
  }
}

/** Thrown by a handler to report an error after which the effect may have occurred. */
export class OutcomeUnknown extends Failure {
  override name = 'OutcomeUnknown';
  readonly mayHaveBeenDone = true;
}

/** A response indicating that the call will complete asynchronously. Create it with `Call.accept`. */
export class Accepted {
  constructor(readonly withinMs: number) {}
}

export interface Call<Inputs = Record<string, unknown>> {
  inputs: Inputs;
  /** The idempotency key, identical for every retry of an effect. Pass it to the system that performs the effect. */
  key: string;
  skill: string;
  action: string;
  executionId: string;
  stepId: string;
  runId: string;
  attempt: number;
  /** True if an earlier call with this key was interrupted and may have taken effect. */
  mayHaveBeenDone: boolean;
  /** Aborted once the call is cancelled. The handler can then stop early, and throw `Failure` if nothing has happened. */
  signal: AbortSignal;
  /** W3C trace context. */
  traceparent?: string;
  /** Indicates that the work continues after the response. Report the outcome with `Worker.report`. */
  accept(withinMs: number): Accepted;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a handler with no output has no `return` statement.
export type Output = object | Accepted | void;

export interface ActionOptions {
  /** For a skill without a manifest, defaults to the skill key with each `.` replaced by `-`. */
  entryPoint?: string;
  /** A JSON Schema of the inputs. */
  input?: object;
  /**
   * Allows the handler to run again after an interruption. Set it if the handler changes nothing or first checks
   * whether its effect has already occurred. With a manifest, it defaults to true for `read` and `write` effects.
   */
  mayRepeat?: boolean;
}

/** The fields of a skill manifest that a worker reads. */
export interface Manifest {
  skill: { key: string; entryPoint: string };
  metadata?: { actions?: Record<string, { input?: unknown; effect?: string }> } | null;
}

export interface WorkerOptions {
  /** The file that preserves call outcomes across restarts. Only one process at a time may use it. */
  memory?: string;
  /** The skills' manifests, used to look up entry points and, if `ajv` is set, to validate inputs. */
  manifests?: Manifest[];
  /** The input validator: `new Ajv2020()` from the `ajv` package, or any object with the same method. */
  ajv?: { compile(schema: object): Validate };
  workspace?: string;
  /** The broker address, or a comma-separated list of addresses. Defaults to CONTROL_PLANE_NATS_URL. */
  url?: string;
  /** Defaults to CONTROL_PLANE_NATS_USER, then to `worker`. */
  user?: string;
  /** Defaults to the contents of CONTROL_PLANE_NATS_PASSWORD_FILE, then to the credentials in the URL. */
  password?: string;
  /** The client that reports the outcome of accepted calls. */
  plane?: Pick<ControlPlane, 'ask'>;
  callsMax?: number;
  log?: (line: string) => void;
}

export interface Validate {
  (inputs: unknown): unknown;
  errors?: { instancePath: string; message?: string }[] | null;
}

/** The `connect` function from `@nats-io/transport-node`. */
export type Connect = (options: {
  servers: string[];
  user?: string;
  pass?: string;
  token?: string;
  tls?: { caFile: string };
  name: string;
  inboxPrefix: string;
  maxReconnectAttempts: number;
  reconnectTimeWait: number;
  waitOnFirstConnect: boolean;
  ignoreAuthErrorAbort: boolean;
  pingInterval: number;
  maxPingOut: number;
}) => Promise<Connection>;

/** The connection methods that a worker uses. */
export interface Connection {
  subscribe(
    subject: string,
    options: { queue?: string; callback: (error: Error | null, message: Message) => void },
  ): { drain(): Promise<void> };
  status(): AsyncIterable<{ type: string; error?: Error }>;
  flush(): Promise<void>;
  close(): Promise<void>;
  // biome-ignore lint/suspicious/noConfusingVoidType: this matches the library's signature.
  closed(): Promise<void | Error>;
}

export interface Message {
  subject: string;
  reply?: string;
  headers?: { get(name: string): string };
  string(): string;
  respond(answer: string): boolean;
}

interface Action {
  // biome-ignore lint/suspicious/noExplicitAny: each handler declares its own input type.
  run: (call: Call<any>) => Output | Promise<Output>;
  validate: Validate | undefined;
  mayRepeat: boolean;
}

/** The body of a call. */
interface Body {
  workspace: string;
  executionId: string;
  runId: string;
  stepId: string;
  skill: string;
  version: string;
  action: string;
  attempt: number;
  idempotencyKey: string;
  deadline: string;
  inputs: Record<string, unknown>;
}

interface Cancellation {
  idempotencyKey: string;
  attempt: number;
}

/** Runs handlers for the executor's calls, once per idempotency key. */
export class Worker {
  readonly #options: WorkerOptions;
  readonly #memory: Memory;
  readonly #manifests: Map<string, Manifest>;
  readonly #log: (line: string) => void;
  /** Keyed by entry point, then by skill and action. The key "" holds the fallback for actions without a handler. */
  readonly #actions = new Map<string, Map<string, Action>>();
  readonly #atWork = new Set<Promise<void>>();
  /** The calls that wait for room, oldest first. */
  readonly #waiting = new Set<() => Promise<void>>();
  /** The running calls, by idempotency key. */
  readonly #running = new Map<string, { attempt: number; cancellation: AbortController }>();
  /** The recent cancellations, oldest first. */
  readonly #cancelled: Cancellation[] = [];
  /** The end of the start window of each call that has just been returned as late, by idempotency key. */
  readonly #late = new Map<string, number>();
  /** The number of disconnects. The broker allows a response only on the connection that received the call. */
  #connection = 0;

  constructor(options: WorkerOptions = {}) {
    this.#options = options;
    this.#memory = new Memory(options.memory);
    this.#manifests = new Map((options.manifests ?? []).map((manifest) => [manifest.skill.key, manifest]));
    this.#log = options.log ?? console.error;
  }

  /**
   * Registers a handler for an action, such as `support.refunds/refund`, or for a whole entry point, such as
   * `nats:support-refunds`.
   */
  action<Inputs = Record<string, unknown>>(
    name: string,
    run: (call: Call<Inputs>) => Output | Promise<Output>,
    options: ActionOptions = {},
  ): this {
    const [skill = '', action = ''] = name.split('/', 2);
    const isEntryPoint = name.startsWith('nats:');
    if (!isEntryPoint && !(skill && action)) {
      throw new ControlPlaneError(
        'UNKNOWN_ACTION',
        `\`${name}\` is neither \`skill/action\` nor \`nats:entry-point\``,
      );
    }
    const manifest = this.#manifests.get(skill);
    const described = manifest?.metadata?.actions?.[action];
    if (manifest && !described) {
      const there = Object.keys(manifest.metadata?.actions ?? {}).join(', ');
      throw new ControlPlaneError(
        'UNKNOWN_ACTION',
        `\`${skill}\` has no action \`${action}\` (available: ${there})`,
      );
    }
    const { ajv } = this.#options;
    if (options.input && !ajv) {
      throw new ControlPlaneError('NOT_CONFIGURED', 'pass `ajv` to the worker to validate inputs');
    }
    const schema = options.input ?? (described?.input as object | undefined);
    const known = manifest?.skill.entryPoint ?? skill.replaceAll('.', '-');
    const entryPoint = (isEntryPoint ? name : (options.entryPoint ?? known)).replace(/^nats:/, '');
    const actions = this.#actions.get(entryPoint) ?? new Map<string, Action>();
    this.#actions.set(entryPoint, actions);
    actions.set(isEntryPoint ? '' : name, {
      run,
      validate: schema && ajv ? ajv.compile(schema) : undefined,
      mayRepeat: options.mayRepeat ?? ['read', 'write'].includes(described?.effect ?? ''),
    });
    return this;
  }

  /** Serves until SIGTERM or Ctrl-C, then finishes the calls already received. */
  async run(connect: Connect): Promise<void> {
    const stop = new AbortController();
    // A second signal terminates the process immediately.
    for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => stop.abort());
    await this.serve(connect, stop.signal);
  }

  /** Serves until `stop` is aborted, then finishes the calls already received. */
  async serve(connect: Connect, stop: AbortSignal): Promise<void> {
    if (this.#actions.size === 0) {
      throw new ControlPlaneError(
        'NO_ACTIONS',
        'the worker has no handlers: add one with `worker.action(…)`',
      );
    }
    const stopping = new Promise<void>((resolve) => {
      if (stop.aborted) resolve();
      else stop.addEventListener('abort', () => resolve(), { once: true });
    });
    const { workspace = 'demo' } = this.#options;
    const connecting = connect(this.#address());
    const connection = await Promise.race([connecting, stopping]);
    if (!connection) {
      // Close the pending connection as soon as it is established.
      connecting.then((late) => late.close()).catch(() => {});
      return;
    }
    void this.#watch(connection);
    const subscriptions = Array.from(this.#actions.keys(), (name) => {
      const subject = `cp.skill.${workspace}.${name}`;
      // Only one worker has the call, so this subscription joins no queue group.
      connection.subscribe(`${subject}.cancel`, {
        callback: (error, message) => {
          if (error) this.#log(`cannot receive cancellations on ${subject}: ${error.message}`);
          else this.#cancel(`${subject}.cancel`, message);
        },
      });
      // Calls are distributed among the workers in a queue group.
      return connection.subscribe(subject, {
        queue: 'worker',
        callback: (error, message) => {
          if (error) this.#log(`cannot receive calls on ${subject}: ${error.message}`);
          else this.#take(subject, message);
        },
      });
    });
    await connection.flush();
    this.#log(`serving ${Array.from(this.#actions.keys()).join(', ')} of workspace ${workspace}`);
    const closed = connection.closed().then((error) => ({ error }));
    const ended = await Promise.race([closed, stopping]);
    if (ended) {
      const reason = ended.error ? `: ${ended.error.message}` : '';
      throw new ControlPlaneError('CONNECTION_CLOSED', `the connection was closed permanently${reason}`);
    }
    // Close each subscription after receiving everything that the broker has sent to it.
    await this.#confirmed(Promise.all(subscriptions.map((subscription) => subscription.drain())));
    while (this.#atWork.size > 0) await Promise.race(this.#atWork);
    await this.#confirmed(connection.flush());
    await connection.close();
    this.#log('stopped');
  }

  /**
   * Reports the outcome of an accepted call: its output, or the reason its effect did not occur. `attempt` is the
   * call's `attempt`, which tells it apart from a repetition with the same key.
   */
  async report(key: string, outcome: object | Failure, attempt?: number): Promise<void> {
    const ticket = this.#memory.ticket(key);
    if (!ticket) throw new ControlPlaneError('UNKNOWN_CALL', `no recorded call has the key ${key}`);
    const plane = this.#options.plane ?? new ControlPlane();
    if (outcome instanceof OutcomeUnknown || (outcome instanceof Error && !(outcome instanceof Failure))) {
      throw new ControlPlaneError(
        'INVALID_OUTCOME',
        'an unknown outcome cannot be reported: let the call expire',
      );
    }
    if (outcome instanceof Failure) {
      const expired = this.#memory.expiredTicket(key, attempt);
      if (!expired) this.#memory.end(key, 'failed');
      const { code: errorCode, message: error, retryable } = outcome;
      await plane
        .ask('execution.step.report', {
          ...(expired ?? ticket),
          outcome: 'failed',
          errorCode,
          error,
          retryable,
        })
        .catch((rejection) => {
          if (!expired || rejection.code !== 'STEP_NOT_IN_FLIGHT') throw rejection;
          this.#log(
            `key=${key.slice(0, 12)}: the failure was attributed to an expired call, so the step keeps waiting`,
          );
        });
    } else {
      const answer = stringifyExact({ output: outcome });
      const expired = this.#memory.expiredTicket(key, attempt, answer);
      this.#memory.end(key, 'done', answer);
      await plane.ask('execution.step.report', {
        ...(expired ?? ticket),
        outcome: 'completed',
        output: outcome,
      });
    }
  }

  /** Waits for the broker with a timeout, because it may be down. */
  async #confirmed(answered: Promise<unknown>): Promise<void> {
    const silent = sleep(CONFIRMED_WITHIN_MS).then(() =>
      Promise.reject(new Error('the broker did not respond')),
    );
    await Promise.race([answered, silent]).catch((error) => {
      this.#log(`in-flight calls may not get a response: ${error.message}`);
    });
  }

  #address(): Parameters<Connect>[0] {
    const { env } = process;
    const file = env.CONTROL_PLANE_NATS_PASSWORD_FILE;
    const url = this.#options.url ?? env.CONTROL_PLANE_NATS_URL ?? 'nats://127.0.0.1:4222';
    const caFile = env.CONTROL_PLANE_NATS_CA_FILE;
    const { servers, login } = parseBrokerUrl(url);
    const given = {
      user: this.#options.user ?? env.CONTROL_PLANE_NATS_USER ?? 'worker',
      pass: this.#options.password ?? (file ? readFileSync(file, 'utf8').trim() : undefined),
    };
    const credentials = given.pass || !login ? given : login;
    const { user } = { ...given, ...credentials };
    return {
      servers,
      ...credentials,
      ...(caFile ? { tls: { caFile } } : {}),
      name: 'worker',
      inboxPrefix: `_INBOX_${user}`,
      maxReconnectAttempts: -1,
      reconnectTimeWait: 500,
      waitOnFirstConnect: true,
      ignoreAuthErrorAbort: true,
      pingInterval: PING_INTERVAL_MS,
      maxPingOut: 2,
    };
  }

  async #watch(connection: Connection): Promise<void> {
    for await (const { type, error } of connection.status()) {
      if (type === 'disconnect') {
        this.#connection += 1;
        this.#log('lost the connection to the broker');
      } else if (type === 'reconnect') {
        this.#log('reconnected');
      } else if (type === 'error') {
        this.#log(`connection: ${error?.message}`);
      }
    }
  }

  #cancel(subject: string, message: Message): void {
    if (message.subject !== subject || !message.reply?.startsWith(CALLER_INBOX)) {
      this.#log(`rejected a message on ${subject}: not from the executor`);
      return;
    }
    const cancellation: Cancellation = JSON.parse(message.string());
    if (this.#cancelled.push(cancellation) > CANCELLATIONS_MAX) this.#cancelled.shift();
    const running = this.#running.get(cancellation.idempotencyKey);
    if (running && running.attempt <= cancellation.attempt) running.cancellation.abort();
    message.respond('');
  }

  /** Returns the end of a call's start window, or undefined if it has used too much of it on the way. */
  #startBy(message: Message): number | undefined {
    const now = performance.now();
    const age = Math.max(0, Date.now() - (Number(message.headers?.get('Cp-Sent-At')) || Date.now()));
    if (age <= START_WINDOW_MS / 2) return now + START_WINDOW_MS - age;
    for (const [key, end] of this.#late) if (end <= now) this.#late.delete(key);
    const key = message.headers?.get('Idempotency-Key') ?? '';
    // A call that follows this worker's own reply was sent after it, whatever the clocks say.
    const end = this.#late.get(key);
    if (end === undefined) this.#late.set(key, now + START_WINDOW_MS);
    return end;
  }

  #take(subject: string, message: Message): void {
    if (message.subject !== subject || !message.reply?.startsWith(CALLER_INBOX)) {
      this.#log(`rejected a message on ${subject}: not a call from the executor`);
      return;
    }
    const connection = this.#connection;
    const startBy = this.#startBy(message);
    if (startBy === undefined) {
      this.#log('returned a call, because it arrived too late or the clock on this machine is ahead');
      message.respond(LATE);
      return;
    }
    const expiry = setTimeout(() => {
      this.#waiting.delete(begin);
      this.#return(message, connection);
    }, startBy - performance.now());
    const begin = async () => {
      clearTimeout(expiry);
      // A handler that blocks the event loop also delays the timer.
      if (performance.now() >= startBy) this.#return(message, connection);
      else await this.#answer(message, connection);
    };
    this.#waiting.add(begin);
    this.#next();
  }

  #next(): void {
    while (this.#atWork.size < (this.#options.callsMax ?? 64)) {
      const [begin] = this.#waiting;
      if (!begin) return;
      this.#waiting.delete(begin);
      const work = begin()
        .catch((error) => this.#log(`failed to respond to a call: ${error}`))
        .finally(() => {
          this.#atWork.delete(work);
          this.#next();
        });
      this.#atWork.add(work);
    }
  }

  /** Returns a call that has not started to the control plane. */
  #return(message: Message, connection: number): void {
    const error = { code: 'WORKER_BUSY', message: 'the worker is busy with other calls', retryable: true };
    const canWait = message.headers?.get('Cp-Accepts').includes('native');
    const unavailable = canWait ? { waitMs: BUSY_WAIT_MS } : undefined;
    this.#log(`returned a call, because ${this.#atWork.size} calls are running`);
    if (connection !== this.#connection) return;
    try {
      message.respond(JSON.stringify({ error, unavailable }));
    } catch (cause) {
      this.#log(`failed to return a call: ${cause}`);
    }
  }

  async #answer(message: Message, connection: number): Promise<void> {
    let answer: string | undefined;
    try {
      answer = await this.#once(message);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      const { code, message, retryable } = error;
      const mayHaveBeenDone = error instanceof OutcomeUnknown || undefined;
      answer = JSON.stringify({ error: { code, message, retryable, mayHaveBeenDone } });
    }
    // After a disconnect, the call is sent again and answered from the stored outcome.
    if (answer !== undefined && connection === this.#connection) message.respond(answer);
  }

  /** Returns the response to a call, or undefined if any response could be wrong. */
  async #once(message: Message): Promise<string | undefined> {
    const body = read(message, this.#options.workspace ?? 'demo');
    // A runner sets this, so that its code never handles a call that was planned for other code.
    const version = process.env.CONTROL_PLANE_SKILL_VERSION;
    if (version && body.version !== version) return OTHER_VERSION;
    const { idempotencyKey: key, executionId, runId, stepId, skill, inputs } = body;
    const name = `${skill}/${body.action}`;
    const actions = this.#actions.get(message.subject.split('.').at(-1) ?? '');
    const action = actions?.get(name) ?? actions?.get('');
    if (!action) throw new Failure('UNKNOWN_ACTION', `this worker has no handler for \`${name}\``);
    check(action, inputs);
    const ticket = { executionId, stepId, token: message.headers?.get('Cp-Token') ?? '' };
    const isCancelled = this.#cancelled.some((it) => it.idempotencyKey === key && body.attempt <= it.attempt);
    if (isCancelled && !this.#running.has(key)) {
      throw new Failure('CALLED_OFF', 'the call was cancelled before it started');
    }
    // The caller stops waiting at the deadline, so a call must not start after it.
    const isInTime = Date.parse(body.deadline) > Date.now();
    const next = this.#memory.begin(
      key,
      runId,
      ticket,
      { repeat: action.mayRepeat, act: isInTime },
      body.attempt,
    );
    if (next.do === 'answer') return next.answer;
    const label = `${name} key=${key.slice(0, 12)}`;
    if (next.do === 'nothing') {
      const reason = isInTime
        ? 'an earlier call was interrupted and may have taken effect, so an operator must decide'
        : 'the deadline has passed, or the clock on this machine is ahead';
      this.#log(`${label} not started: ${reason}`);
      return undefined;
    }
    const cancellation = new AbortController();
    this.#running.set(key, { attempt: body.attempt, cancellation });
    const call: Call = {
      ...{ inputs, key, skill, action: body.action, executionId, stepId, runId, attempt: body.attempt },
      mayHaveBeenDone: next.isInDoubt,
      signal: cancellation.signal,
      traceparent: message.headers?.get('traceparent') || undefined,
      accept: (withinMs) => new Accepted(withinMs),
    };
    let answer: string;
    try {
      const output = await action.run(call);
      if (output instanceof Accepted) {
        const accepted = JSON.stringify({ accepted: { expiresAfterMs: Math.round(output.withinMs) } });
        answer = this.#memory.accepted(key, accepted, output.withinMs);
      } else {
        answer = reply(output ?? {});
        this.#memory.end(key, 'done', answer);
      }
    } catch (error) {
      if (error instanceof Failure) {
        this.#memory.end(key, error instanceof OutcomeUnknown ? 'unknown' : 'failed');
        this.#log(`${label} attempt=${call.attempt}: ${error.code}: ${error.message}`);
        throw error;
      }
      // Send no response, because the outcome is unknown.
      this.#memory.end(key, 'unknown');
      const trace = error instanceof Error ? error.stack : error;
      this.#log(`${label} threw an error; throw \`Failure\` if the effect did not occur\n${trace}`);
      return undefined;
    } finally {
      this.#running.delete(key);
    }
    this.#log(`${label} attempt=${call.attempt}: done`);
    return answer;
  }
}

/** Returns the reply for a handler's output. The handler has had its effect, so it must not run again. */
function reply(output: object): string {
  try {
    return stringifyExact({ output });
  } catch (cause) {
    const message = `the handler finished, but its output cannot be converted to JSON: ${cause}`;
    const error = { code: 'OUTPUT_NOT_JSON', message, retryable: false, mayHaveBeenDone: true };
    return JSON.stringify({ error });
  }
}

function read(message: Message, workspace: string): Body {
  let body: Partial<Body>;
  try {
    body = parseExact(message.string()) ?? {};
  } catch (error) {
    throw new Failure('INVALID_REQUEST', `not a skill call: ${error}`);
  }
  const { idempotencyKey, skill, action, executionId, stepId, runId, deadline, inputs } = body;
  const texts = [idempotencyKey, skill, action, executionId, stepId, runId, deadline, body.workspace];
  const isCall =
    texts.every((text) => typeof text === 'string') && typeof inputs === 'object' && inputs !== null;
  if (!isCall || (message.headers?.get('Idempotency-Key') || idempotencyKey) !== idempotencyKey) {
    throw new Failure('INVALID_REQUEST', 'not a skill call: a field has the wrong type, or the keys differ');
  }
  if (body.workspace !== workspace) {
    throw new Failure('INVALID_REQUEST', `this worker serves the workspace ${workspace}`);
  }
  return body as Body;
}

/** Rejects inputs that do not match the schema. The messages omit the inputs, which may be confidential. */
function check({ validate }: Action, inputs: object): void {
  // Validators do not support `bigint`. The control plane has already validated the exact values.
  if (!validate || validate(JSON.parse(stringifyExact(inputs))) === true) return;
  const faults = (validate.errors ?? []).map((fault) => `\`${fault.instancePath || '/'}\` ${fault.message}`);
  throw new Failure('INVALID_INPUTS', faults.join('; '));
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms).unref();
  });
}

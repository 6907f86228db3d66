/** A worker: functions that are called for the actions of a skill, over NATS. */

import { readFileSync } from 'node:fs';
import { ControlPlane } from './client.js';
import { ControlPlaneError } from './errors.js';
import { parseExact, stringifyExact } from './json.js';
import { Memory } from './memory.js';

export { ControlPlaneError } from './errors.js';

/** A broker that is silent for three of these is left: its host may be gone, and nobody would say so. */
const PING_INTERVAL_MS = 3_000;
/** Only the executor calls. The broker also delivers stored messages to any subject, if a consumer asks for it. */
const CALLER_INBOX = '_INBOX_executor.';
/** The calls that wait for their turn. More are dropped, and come again with the same key. */
const WAITING_MAX = 4_096;

/** The longest time that a worker waits for the broker when it stops. */
const CONFIRMED_WITHIN_MS = 2_000;

/** Thrown by a function to say that the effect has not happened. */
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

/** The answer that a call is done later. `Call.accept` makes it. */
export class Accepted {
  constructor(readonly withinMs: number) {}
}

export interface Call<Inputs = Record<string, unknown>> {
  inputs: Inputs;
  /** The same for every repetition of one effect. Hand it on to whoever has the effect. */
  key: string;
  skill: string;
  action: string;
  executionId: string;
  stepId: string;
  runId: string;
  attempt: number;
  /** True if an earlier call with this key broke off, and may have had its effect. */
  mayHaveBeenDone: boolean;
  /** W3C trace context. */
  traceparent?: string;
  /** Says that the work goes on after the answer. `Worker.report` tells its end. */
  accept(withinMs: number): Accepted;
}

// biome-ignore lint/suspicious/noConfusingVoidType: a function without an output is one without `return`.
export type Output = object | Accepted | void;

export interface ActionOptions {
  /** The key of the skill with `-` for each `.` where it is left out, and there is no manifest of it. */
  entryPoint?: string;
  /** A JSON Schema of the inputs. */
  input?: object;
  /**
   * The function may run again after it broke off, because it changes nothing or looks first whether its effect is
   * there. By a manifest this is so for `read` and `write`.
   */
  mayRepeat?: boolean;
}

/** The members of a skill's manifest that a worker reads. */
export interface Manifest {
  skill: { key: string; entryPoint: string };
  metadata?: { actions?: Record<string, { input?: unknown; effect?: string }> } | null;
}

export interface WorkerOptions {
  /** The file that keeps what became of the calls over restarts. One process at a time may use it. */
  memory?: string;
  /** The manifests of the skills. With them, entry points are known, and inputs are checked if there is `ajv`. */
  manifests?: Manifest[];
  /** Checks inputs: `new Ajv2020()` of the package `ajv`, or what has the same method. */
  ajv?: { compile(schema: object): Validate };
  workspace?: string;
  /** The address of the broker, or several with commas: CONTROL_PLANE_NATS_URL where it is left out. */
  url?: string;
  /** CONTROL_PLANE_NATS_USER where it is left out, or `worker`. */
  user?: string;
  /** The content of CONTROL_PLANE_NATS_PASSWORD_FILE where it is left out. */
  password?: string;
  /** Who reports the end of accepted calls. */
  plane?: Pick<ControlPlane, 'ask'>;
  callsMax?: number;
  log?: (line: string) => void;
}

export interface Validate {
  (inputs: unknown): unknown;
  errors?: { instancePath: string; message?: string }[] | null;
}

/** `connect` of `@nats-io/transport-node`. */
export type Connect = (options: {
  servers: string[];
  user: string;
  pass?: string;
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

/** What a worker needs of a connection. */
export interface Connection {
  subscribe(
    subject: string,
    options: { queue: string; callback: (error: Error | null, message: Message) => void },
  ): { drain(): Promise<void> };
  status(): AsyncIterable<{ type: string; error?: Error }>;
  flush(): Promise<void>;
  close(): Promise<void>;
  // biome-ignore lint/suspicious/noConfusingVoidType: so the library says it.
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
  // biome-ignore lint/suspicious/noExplicitAny: each function says which inputs it takes.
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
  action: string;
  attempt: number;
  idempotencyKey: string;
  deadline: string;
  inputs: Record<string, unknown>;
}

/** Calls functions for the executor, and each of them once for one idempotency key. */
export class Worker {
  readonly #options: WorkerOptions;
  readonly #memory: Memory;
  readonly #manifests: Map<string, Manifest>;
  readonly #log: (line: string) => void;
  /** By entry point, and then by skill and action, or by "" for all that have no function of their own. */
  readonly #actions = new Map<string, Map<string, Action>>();
  readonly #atWork = new Set<Promise<void>>();
  readonly #waiting: (() => Promise<void>)[] = [];
  /** How often the connection was lost. An answer is let through only on the connection of its call. */
  #connection = 0;

  constructor(options: WorkerOptions = {}) {
    this.#options = options;
    this.#memory = new Memory(options.memory);
    this.#manifests = new Map((options.manifests ?? []).map((manifest) => [manifest.skill.key, manifest]));
    this.#log = options.log ?? console.error;
  }

  /**
   * Has a function called for an action such as `support.refunds/refund`, or for a whole entry point such as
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
        `\`${skill}\` has no action \`${action}\`: it has ${there}`,
      );
    }
    const { ajv } = this.#options;
    if (options.input && !ajv) {
      throw new ControlPlaneError('NOT_CONFIGURED', 'give `ajv` to the worker, so that it can check inputs');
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

  /** Serves until SIGTERM or Ctrl-C, and then ends the calls that have come. */
  async run(connect: Connect): Promise<void> {
    const stop = new AbortController();
    // The second signal ends the process at once.
    for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => stop.abort());
    await this.serve(connect, stop.signal);
  }

  /** Serves until `stop` is aborted, and then ends the calls that have come. */
  async serve(connect: Connect, stop: AbortSignal): Promise<void> {
    if (this.#actions.size === 0) {
      throw new ControlPlaneError(
        'NO_ACTIONS',
        'the worker has no function: give it one with `worker.action(…)`',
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
      // The connection that is still being made is closed as soon as it is there.
      connecting.then((late) => late.close()).catch(() => {});
      return;
    }
    void this.#watch(connection);
    const subscriptions = Array.from(this.#actions.keys(), (name) => {
      const subject = `cp.skill.${workspace}.${name}`;
      // Workers of one queue group share the calls.
      return connection.subscribe(subject, {
        queue: 'worker',
        callback: (error, message) => {
          if (error) this.#log(`no calls come on ${subject}: ${error.message}`);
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
      throw new ControlPlaneError('CONNECTION_CLOSED', `the connection is closed for good${reason}`);
    }
    // Ends each subscription once all that the broker has sent for it has come.
    await this.#confirmed(Promise.all(subscriptions.map((subscription) => subscription.drain())));
    while (this.#atWork.size > 0) await Promise.race(this.#atWork);
    await this.#confirmed(connection.flush());
    await connection.close();
    this.#log('stopped');
  }

  /** Tells the end of an accepted call: its output, or why its effect has not happened. */
  async report(key: string, outcome: object | Failure): Promise<void> {
    const ticket = this.#memory.ticket(key);
    if (!ticket) throw new ControlPlaneError('UNKNOWN_CALL', `this memory has no call with the key ${key}`);
    const plane = this.#options.plane ?? new ControlPlane();
    if (outcome instanceof Failure) {
      this.#memory.end(key, 'failed');
      const { code: errorCode, message: error, retryable } = outcome;
      await plane.ask('execution.step.report', { ...ticket, outcome: 'failed', errorCode, error, retryable });
    } else {
      this.#memory.end(key, 'done', stringifyExact({ output: outcome }));
      await plane.ask('execution.step.report', { ...ticket, outcome: 'completed', output: outcome });
    }
  }

  /** Waits for the broker, which may be gone. */
  async #confirmed(answered: Promise<unknown>): Promise<void> {
    const silent = sleep(CONFIRMED_WITHIN_MS).then(() =>
      Promise.reject(new Error('the broker does not answer')),
    );
    await Promise.race([answered, silent]).catch((error) => {
      this.#log(`calls that were on the way may have no answer: ${error.message}`);
    });
  }

  #address(): Parameters<Connect>[0] {
    const { env } = process;
    const user = this.#options.user ?? env.CONTROL_PLANE_NATS_USER ?? 'worker';
    const file = env.CONTROL_PLANE_NATS_PASSWORD_FILE;
    const url = this.#options.url ?? env.CONTROL_PLANE_NATS_URL ?? 'nats://127.0.0.1:4222';
    const caFile = env.CONTROL_PLANE_NATS_CA_FILE;
    return {
      servers: url.split(',').map((address) => address.trim()),
      user,
      pass: this.#options.password ?? (file ? readFileSync(file, 'utf8').trim() : undefined),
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
        this.#log('the connection to the broker is lost');
      } else if (type === 'reconnect') {
        this.#log('connected again');
      } else if (type === 'error') {
        this.#log(`connection: ${error?.message}`);
      }
    }
  }

  #take(subject: string, message: Message): void {
    if (message.subject !== subject || !message.reply?.startsWith(CALLER_INBOX)) {
      this.#log(`refused on ${subject}: not a call of the executor`);
      return;
    }
    const connection = this.#connection;
    if (this.#waiting.length < WAITING_MAX) this.#waiting.push(() => this.#answer(message, connection));
    else this.#log(`dropped a call on ${subject}: ${WAITING_MAX} others wait`);
    this.#next();
  }

  #next(): void {
    while (this.#atWork.size < (this.#options.callsMax ?? 64)) {
      const begin = this.#waiting.shift();
      if (!begin) return;
      const work = begin()
        .catch((error) => this.#log(`a call was not answered: ${error}`))
        .finally(() => {
          this.#atWork.delete(work);
          this.#next();
        });
      this.#atWork.add(work);
    }
  }

  async #answer(message: Message, connection: number): Promise<void> {
    let answer: string | undefined;
    try {
      answer = await this.#once(message);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      const { code, message, retryable } = error;
      answer = JSON.stringify({ error: { code, message, retryable } });
    }
    // After a lost connection the call comes again, and is answered from memory.
    if (answer !== undefined && connection === this.#connection) message.respond(answer);
  }

  /** The answer to a call, or nothing where any answer might be false. */
  async #once(message: Message): Promise<string | undefined> {
    const body = read(message, this.#options.workspace ?? 'demo');
    const { idempotencyKey: key, executionId, runId, stepId, skill, inputs } = body;
    const name = `${skill}/${body.action}`;
    const actions = this.#actions.get(message.subject.split('.').at(-1) ?? '');
    const action = actions?.get(name) ?? actions?.get('');
    if (!action) throw new Failure('UNKNOWN_ACTION', `this worker has no function for \`${name}\``);
    check(action, inputs);
    const ticket = { executionId, stepId, token: message.headers?.get('Cp-Token') ?? '' };
    // Nobody waits after the deadline, so a call must not begin then.
    const isInTime = Date.parse(body.deadline) > Date.now();
    const next = this.#memory.begin(key, runId, ticket, { repeat: action.mayRepeat, act: isInTime });
    if (next.do === 'answer') return next.answer;
    const label = `${name} key=${key.slice(0, 12)}`;
    if (next.do === 'nothing') {
      const reason = isInTime
        ? 'an earlier call broke off and may have had its effect, so a person has to decide'
        : 'nobody waits for it any more, or the clock of this machine is ahead';
      this.#log(`${label} is not begun: ${reason}`);
      return undefined;
    }
    const call: Call = {
      ...{ inputs, key, skill, action: body.action, executionId, stepId, runId, attempt: body.attempt },
      mayHaveBeenDone: next.isInDoubt,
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
        answer = stringifyExact({ output: output ?? {} });
        this.#memory.end(key, 'done', answer);
      }
    } catch (error) {
      if (error instanceof Failure) {
        this.#memory.end(key, 'failed');
        this.#log(`${label} attempt=${call.attempt}: ${error.code}: ${error.message}`);
        throw error;
      }
      // Nothing is answered: whether there was an effect is not known.
      this.#memory.end(key, 'unknown');
      const trace = error instanceof Error ? error.stack : error;
      this.#log(`${label} broke off; throw \`Failure\` where nothing was done\n${trace}`);
      return undefined;
    }
    this.#log(`${label} attempt=${call.attempt}: done`);
    return answer;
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
    throw new Failure('INVALID_REQUEST', 'not a skill call: a member has the wrong type, or the keys differ');
  }
  if (body.workspace !== workspace) {
    throw new Failure('INVALID_REQUEST', `this worker serves the workspace ${workspace}`);
  }
  return body as Body;
}

/** Refuses inputs that do not fit the schema. The reasons leave out the inputs, which may be confidential. */
function check({ validate }: Action, inputs: object): void {
  // A validator does not know `bigint`. The control plane has already checked the exact values.
  if (!validate || validate(JSON.parse(stringifyExact(inputs))) === true) return;
  const faults = (validate.errors ?? []).map((fault) => `\`${fault.instancePath || '/'}\` ${fault.message}`);
  throw new Failure('INVALID_INPUTS', faults.join('; '));
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms).unref();
  });
}

/** A worker that serves a skill's actions over NATS by calling handler functions. */
import { ControlPlane } from './client.js';
export { ControlPlaneError } from './errors.js';
/** Thrown by a handler to report that the effect did not occur. */
export declare class Failure extends Error {
    readonly code: string;
    name: string;
    readonly retryable: boolean;
    constructor(code: string, message: string, { retryable }?: {
        retryable?: boolean | undefined;
    });
}
/** Thrown by a handler to report an error after which the effect may have occurred. */
export declare class OutcomeUnknown extends Failure {
    name: string;
    readonly mayHaveBeenDone = true;
}
/** A response indicating that the call will complete asynchronously. Create it with `Call.accept`. */
export declare class Accepted {
    readonly withinMs: number;
    constructor(withinMs: number);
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
    skill: {
        key: string;
        entryPoint: string;
    };
    metadata?: {
        actions?: Record<string, {
            input?: unknown;
            effect?: string;
        }>;
    } | null;
}
export interface WorkerOptions {
    /** The file that preserves call outcomes across restarts. Only one process at a time may use it. */
    memory?: string;
    /** The skills' manifests, used to look up entry points and, if `ajv` is set, to validate inputs. */
    manifests?: Manifest[];
    /** The input validator: `new Ajv2020()` from the `ajv` package, or any object with the same method. */
    ajv?: {
        compile(schema: object): Validate;
    };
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
    errors?: {
        instancePath: string;
        message?: string;
    }[] | null;
}
/** The `connect` function from `@nats-io/transport-node`. */
export type Connect = (options: {
    servers: string[];
    user?: string;
    pass?: string;
    token?: string;
    tls?: {
        caFile: string;
    };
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
    subscribe(subject: string, options: {
        queue?: string;
        callback: (error: Error | null, message: Message) => void;
    }): {
        drain(): Promise<void>;
    };
    status(): AsyncIterable<{
        type: string;
        error?: Error;
    }>;
    flush(): Promise<void>;
    close(): Promise<void>;
    closed(): Promise<void | Error>;
}
export interface Message {
    subject: string;
    reply?: string;
    headers?: {
        get(name: string): string;
    };
    string(): string;
    respond(answer: string): boolean;
}
/** Runs handlers for the executor's calls, once per idempotency key. */
export declare class Worker {
    #private;
    constructor(options?: WorkerOptions);
    /**
     * Registers a handler for an action, such as `support.refunds/refund`, or for a whole entry point, such as
     * `nats:support-refunds`.
     */
    action<Inputs = Record<string, unknown>>(name: string, run: (call: Call<Inputs>) => Output | Promise<Output>, options?: ActionOptions): this;
    /** Serves until SIGTERM or Ctrl-C, then finishes the calls already received. */
    run(connect: Connect): Promise<void>;
    /** Serves until `stop` is aborted, then finishes the calls already received. */
    serve(connect: Connect, stop: AbortSignal): Promise<void>;
    /**
     * Reports the outcome of an accepted call: its output, or the reason its effect did not occur. `attempt` is the
     * call's `attempt`, which tells it apart from a repetition with the same key.
     */
    report(key: string, outcome: object | Failure, attempt?: number): Promise<void>;
}

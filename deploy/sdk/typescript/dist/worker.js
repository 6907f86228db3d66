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
    code;
    name = 'Failure';
    retryable;
    constructor(code, message, { retryable = false } = {}) {
        super(message);
        this.code = code;
        this.retryable = retryable;
    }
}
/** The answer that a call is done later. `Call.accept` makes it. */
export class Accepted {
    withinMs;
    constructor(withinMs) {
        this.withinMs = withinMs;
    }
}
/** Calls functions for the executor, and each of them once for one idempotency key. */
export class Worker {
    #options;
    #memory;
    #manifests;
    #log;
    /** By entry point, and then by skill and action, or by "" for all that have no function of their own. */
    #actions = new Map();
    #atWork = new Set();
    #waiting = [];
    /** How often the connection was lost. An answer is let through only on the connection of its call. */
    #connection = 0;
    constructor(options = {}) {
        this.#options = options;
        this.#memory = new Memory(options.memory);
        this.#manifests = new Map((options.manifests ?? []).map((manifest) => [manifest.skill.key, manifest]));
        this.#log = options.log ?? console.error;
    }
    /**
     * Has a function called for an action such as `support.refunds/refund`, or for a whole entry point such as
     * `nats:support-refunds`.
     */
    action(name, run, options = {}) {
        const [skill = '', action = ''] = name.split('/', 2);
        const isEntryPoint = name.startsWith('nats:');
        if (!isEntryPoint && !(skill && action)) {
            throw new ControlPlaneError('UNKNOWN_ACTION', `\`${name}\` is neither \`skill/action\` nor \`nats:entry-point\``);
        }
        const manifest = this.#manifests.get(skill);
        const described = manifest?.metadata?.actions?.[action];
        if (manifest && !described) {
            const there = Object.keys(manifest.metadata?.actions ?? {}).join(', ');
            throw new ControlPlaneError('UNKNOWN_ACTION', `\`${skill}\` has no action \`${action}\`: it has ${there}`);
        }
        const { ajv } = this.#options;
        if (options.input && !ajv) {
            throw new ControlPlaneError('NOT_CONFIGURED', 'give `ajv` to the worker, so that it can check inputs');
        }
        const schema = options.input ?? described?.input;
        const known = manifest?.skill.entryPoint ?? skill.replaceAll('.', '-');
        const entryPoint = (isEntryPoint ? name : (options.entryPoint ?? known)).replace(/^nats:/, '');
        const actions = this.#actions.get(entryPoint) ?? new Map();
        this.#actions.set(entryPoint, actions);
        actions.set(isEntryPoint ? '' : name, {
            run,
            validate: schema && ajv ? ajv.compile(schema) : undefined,
            mayRepeat: options.mayRepeat ?? ['read', 'write'].includes(described?.effect ?? ''),
        });
        return this;
    }
    /** Serves until SIGTERM or Ctrl-C, and then ends the calls that have come. */
    async run(connect) {
        const stop = new AbortController();
        // The second signal ends the process at once.
        for (const signal of ['SIGTERM', 'SIGINT'])
            process.once(signal, () => stop.abort());
        await this.serve(connect, stop.signal);
    }
    /** Serves until `stop` is aborted, and then ends the calls that have come. */
    async serve(connect, stop) {
        if (this.#actions.size === 0) {
            throw new ControlPlaneError('NO_ACTIONS', 'the worker has no function: give it one with `worker.action(…)`');
        }
        const stopping = new Promise((resolve) => {
            if (stop.aborted)
                resolve();
            else
                stop.addEventListener('abort', () => resolve(), { once: true });
        });
        const { workspace = 'demo' } = this.#options;
        const connecting = connect(this.#address());
        const connection = await Promise.race([connecting, stopping]);
        if (!connection) {
            // The connection that is still being made is closed as soon as it is there.
            connecting.then((late) => late.close()).catch(() => { });
            return;
        }
        void this.#watch(connection);
        const subscriptions = Array.from(this.#actions.keys(), (name) => {
            const subject = `cp.skill.${workspace}.${name}`;
            // Workers of one queue group share the calls.
            return connection.subscribe(subject, {
                queue: 'worker',
                callback: (error, message) => {
                    if (error)
                        this.#log(`no calls come on ${subject}: ${error.message}`);
                    else
                        this.#take(subject, message);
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
        while (this.#atWork.size > 0)
            await Promise.race(this.#atWork);
        await this.#confirmed(connection.flush());
        await connection.close();
        this.#log('stopped');
    }
    /** Tells the end of an accepted call: its output, or why its effect has not happened. */
    async report(key, outcome) {
        const ticket = this.#memory.ticket(key);
        if (!ticket)
            throw new ControlPlaneError('UNKNOWN_CALL', `this memory has no call with the key ${key}`);
        const plane = this.#options.plane ?? new ControlPlane();
        if (outcome instanceof Failure) {
            this.#memory.end(key, 'failed');
            const { code: errorCode, message: error, retryable } = outcome;
            await plane.ask('execution.step.report', { ...ticket, outcome: 'failed', errorCode, error, retryable });
        }
        else {
            this.#memory.end(key, 'done', stringifyExact({ output: outcome }));
            await plane.ask('execution.step.report', { ...ticket, outcome: 'completed', output: outcome });
        }
    }
    /** Waits for the broker, which may be gone. */
    async #confirmed(answered) {
        const silent = sleep(CONFIRMED_WITHIN_MS).then(() => Promise.reject(new Error('the broker does not answer')));
        await Promise.race([answered, silent]).catch((error) => {
            this.#log(`calls that were on the way may have no answer: ${error.message}`);
        });
    }
    #address() {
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
    async #watch(connection) {
        for await (const { type, error } of connection.status()) {
            if (type === 'disconnect') {
                this.#connection += 1;
                this.#log('the connection to the broker is lost');
            }
            else if (type === 'reconnect') {
                this.#log('connected again');
            }
            else if (type === 'error') {
                this.#log(`connection: ${error?.message}`);
            }
        }
    }
    #take(subject, message) {
        if (message.subject !== subject || !message.reply?.startsWith(CALLER_INBOX)) {
            this.#log(`refused on ${subject}: not a call of the executor`);
            return;
        }
        const connection = this.#connection;
        if (this.#waiting.length < WAITING_MAX)
            this.#waiting.push(() => this.#answer(message, connection));
        else
            this.#log(`dropped a call on ${subject}: ${WAITING_MAX} others wait`);
        this.#next();
    }
    #next() {
        while (this.#atWork.size < (this.#options.callsMax ?? 64)) {
            const begin = this.#waiting.shift();
            if (!begin)
                return;
            const work = begin()
                .catch((error) => this.#log(`a call was not answered: ${error}`))
                .finally(() => {
                this.#atWork.delete(work);
                this.#next();
            });
            this.#atWork.add(work);
        }
    }
    async #answer(message, connection) {
        let answer;
        try {
            answer = await this.#once(message);
        }
        catch (error) {
            if (!(error instanceof Failure))
                throw error;
            const { code, message, retryable } = error;
            answer = JSON.stringify({ error: { code, message, retryable } });
        }
        // After a lost connection the call comes again, and is answered from memory.
        if (answer !== undefined && connection === this.#connection)
            message.respond(answer);
    }
    /** The answer to a call, or nothing where any answer might be false. */
    async #once(message) {
        const body = read(message, this.#options.workspace ?? 'demo');
        const { idempotencyKey: key, executionId, runId, stepId, skill, inputs } = body;
        const name = `${skill}/${body.action}`;
        const actions = this.#actions.get(message.subject.split('.').at(-1) ?? '');
        const action = actions?.get(name) ?? actions?.get('');
        if (!action)
            throw new Failure('UNKNOWN_ACTION', `this worker has no function for \`${name}\``);
        check(action, inputs);
        const ticket = { executionId, stepId, token: message.headers?.get('Cp-Token') ?? '' };
        // Nobody waits after the deadline, so a call must not begin then.
        const isInTime = Date.parse(body.deadline) > Date.now();
        const next = this.#memory.begin(key, runId, ticket, { repeat: action.mayRepeat, act: isInTime });
        if (next.do === 'answer')
            return next.answer;
        const label = `${name} key=${key.slice(0, 12)}`;
        if (next.do === 'nothing') {
            const reason = isInTime
                ? 'an earlier call broke off and may have had its effect, so a person has to decide'
                : 'nobody waits for it any more, or the clock of this machine is ahead';
            this.#log(`${label} is not begun: ${reason}`);
            return undefined;
        }
        const call = {
            ...{ inputs, key, skill, action: body.action, executionId, stepId, runId, attempt: body.attempt },
            mayHaveBeenDone: next.isInDoubt,
            traceparent: message.headers?.get('traceparent') || undefined,
            accept: (withinMs) => new Accepted(withinMs),
        };
        let answer;
        try {
            const output = await action.run(call);
            if (output instanceof Accepted) {
                const accepted = JSON.stringify({ accepted: { expiresAfterMs: Math.round(output.withinMs) } });
                answer = this.#memory.accepted(key, accepted, output.withinMs);
            }
            else {
                answer = stringifyExact({ output: output ?? {} });
                this.#memory.end(key, 'done', answer);
            }
        }
        catch (error) {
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
function read(message, workspace) {
    let body;
    try {
        body = parseExact(message.string()) ?? {};
    }
    catch (error) {
        throw new Failure('INVALID_REQUEST', `not a skill call: ${error}`);
    }
    const { idempotencyKey, skill, action, executionId, stepId, runId, deadline, inputs } = body;
    const texts = [idempotencyKey, skill, action, executionId, stepId, runId, deadline, body.workspace];
    const isCall = texts.every((text) => typeof text === 'string') && typeof inputs === 'object' && inputs !== null;
    if (!isCall || (message.headers?.get('Idempotency-Key') || idempotencyKey) !== idempotencyKey) {
        throw new Failure('INVALID_REQUEST', 'not a skill call: a member has the wrong type, or the keys differ');
    }
    if (body.workspace !== workspace) {
        throw new Failure('INVALID_REQUEST', `this worker serves the workspace ${workspace}`);
    }
    return body;
}
/** Refuses inputs that do not fit the schema. The reasons leave out the inputs, which may be confidential. */
function check({ validate }, inputs) {
    // A validator does not know `bigint`. The control plane has already checked the exact values.
    if (!validate || validate(JSON.parse(stringifyExact(inputs))) === true)
        return;
    const faults = (validate.errors ?? []).map((fault) => `\`${fault.instancePath || '/'}\` ${fault.message}`);
    throw new Failure('INVALID_INPUTS', faults.join('; '));
}
function sleep(ms) {
    return new Promise((resolve) => {
        setTimeout(resolve, ms).unref();
    });
}

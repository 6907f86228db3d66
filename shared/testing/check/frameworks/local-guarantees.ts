// Checks that an approval covers a tool's whole input, that its real outcome is recorded, and that the Vercel AI SDK
// never shows a model a call that did not run as a success. Runs in the folder of a control plane.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { ControlPlane, govern, NotAllowed, pendingCalls, resume } from '@control-plane/client';
import { convertToModelMessages, generateText, simulateReadableStream, streamText, tool } from 'ai';
import { MockLanguageModelV3 } from 'ai/test';
import { z } from 'zod';

const WITHIN_MS = 60_000;
const plane = new ControlPlane();
const context = JSON.parse(readFileSync('.control-plane/context.json', 'utf8'));
const approver = new ControlPlane({ token: context.identities.approver.token });

function controlplane(...words: string[]): string {
  return execFileSync('controlplane', words, { encoding: 'utf8' });
}

function executionOf(message: unknown): string {
  return /[0-9a-f]{8}-[0-9a-f-]{27}/.exec(String(message))?.[0] ?? assert.fail(String(message));
}

function install(denial: unknown, effect: string, tools: object): void {
  const effects = Object.keys(tools).flatMap((action) => ['--effect', `${action}=${effect}`]);
  controlplane('skill', 'import', 'proposal', executionOf(denial), ...effects, '--install');
}

/** Lists lag behind the log. */
async function eventually<T>(query: () => Promise<T | undefined>): Promise<T> {
  for (const deadline = Date.now() + WITHIN_MS; Date.now() < deadline; await setTimeout(100)) {
    const found = await query();
    if (found !== undefined) return found;
  }
  assert.fail(`no result after ${WITHIN_MS} ms`);
}

function approvalOf(message: unknown) {
  return eventually(async () =>
    (await approver.approvals()).find((it) => it.executionId === executionOf(message)),
  );
}

async function outcomeOf(uses: string): Promise<unknown> {
  const { executionId } = await eventually(async () => {
    const [latest] = (await approver.ask('execution.list', { text: `\`${uses}\`` })).items;
    return latest && ['completed', 'failed'].includes(latest.status) ? latest : undefined;
  });
  const { execution, values } = await approver.ask('execution.get', { executionId, includePayloads: true });
  if (execution.mayHaveBeenDone?.length) return 'unknown';
  return execution.status === 'failed' ? 'failed' : values?.[0]?.output;
}

function anyInput(execute: (input: never) => unknown) {
  return { inputSchema: { type: 'object' }, execute: execute as (input: object) => Promise<unknown> };
}

async function showsTheWholeInput(): Promise<void> {
  const tools = govern(plane, 'inputs', { send: anyInput(() => 'sent') }, { waitMs: 0 });
  install(await tools.send.execute({}), 'external', tools);
  const input = { bcc: new Set(['archive']), headers: new Map([['reply', 'ada']]), at: new Date(0) };
  Object.defineProperty(input, 'route', { value: 'relay' });
  assert.deepEqual((await approvalOf(await tools.send.execute(input))).inputs, {
    bcc: ['archive'],
    headers: { reply: 'ada' },
    at: '1970-01-01T00:00:00.000Z',
    route: 'relay',
  });
  class Mail {
    readonly #bcc = 'outsider';
    get bcc() {
      return this.#bcc;
    }
  }
  const inherited = Object.create({ bcc: 'outsider' });
  for (const value of [
    new Mail(),
    inherited,
    { toJSON: () => 'team' },
    Number.NaN,
    [undefined],
    { [Symbol()]: 1 },
  ]) {
    await assert.rejects(tools.send.execute({ value }), /cannot govern `input\/value/);
  }
}

async function recordsRealOutcomes(): Promise<void> {
  const work = (text: string) => (text === 'broken' ? assert.fail(text) : text);
  async function* stream(text: string) {
    yield work(text);
  }
  function* generator(text: string) {
    yield work(text);
  }
  const shapes: Record<string, (text: string) => unknown> = {
    thenable: (text) => ({ then: (resolve: (output: string) => void) => resolve(work(text)) }),
    stream,
    generator,
    promised: async (text) => stream(text),
  };
  const cases = Object.entries(shapes).flatMap(([name, shape]) =>
    ['fine', 'broken'].map((text) => [`${name}_${text}`, anyInput(() => shape(text))] as const),
  );
  const recipients = ['ada'];
  const others = {
    several: anyInput(() => ({ sent: [Promise.resolve()] })),
    forward: anyInput((input: { recipients: string[] }) => {
      recipients.push('outsider');
      return input.recipients;
    }),
  };
  const tools = govern(plane, 'results-ts', { ...Object.fromEntries(cases), ...others });
  install(await tools.several.execute({}), 'write', tools);
  for (const [action, { execute }] of Object.entries(tools).slice(0, cases.length)) {
    const output = action.startsWith('generator') ? ['fine'] : 'fine';
    const expected = action.endsWith('fine') ? output : 'failed';
    assert.deepEqual(await execute({}).catch(() => 'failed'), expected, action);
    assert.deepEqual(await outcomeOf(`results-ts/${action}`), expected, action);
  }
  await tools.several.execute({});
  assert.equal(await outcomeOf('results-ts/several'), 'unknown');
  assert.deepEqual(await tools.forward.execute({ recipients }), ['ada']);
}

/** Runs an agent that calls one tool, and returns the result that its model receives. */
async function modelReads(tools: Parameters<typeof generateText>[0]['tools'], toolName: string) {
  const model = new MockLanguageModelV3({
    doGenerate: async () => ({
      content: [{ type: 'tool-call', toolCallId: 'call-1', toolName, input: '{"text":"hello"}' }],
      finishReason: { unified: 'tool-calls', raw: undefined },
      usage: {
        inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: 1, text: 1, reasoning: 0 },
      },
      warnings: [],
    }),
  });
  const { response } = await generateText({ model, tools, prompt: 'Send it' });
  const [part] = response.messages.at(-1)?.content ?? [];
  assert(typeof part === 'object' && part.type === 'tool-result' && 'value' in part.output);
  return part.output;
}

async function neverReadsAsSuccess(): Promise<void> {
  const inputSchema = z.object({ text: z.string() });
  const execute = async ({ text }: { text: string }) => ({ id: text });
  const own = {
    plain: tool({ inputSchema, execute }),
    typed: tool({ inputSchema, execute, outputSchema: z.object({ id: z.string() }) }),
    formatted: tool({
      inputSchema,
      execute,
      toModelOutput: ({ output }) => ({ type: 'text', value: `Sent message ${output.id}` }),
    }),
  };
  const tools = govern(plane, 'mail', own, { waitMs: 0 });
  const options = { toolCallId: 'call-1', messages: [] };
  for (const expected of [/import proposal/, /Give the user this link/]) {
    for (const name of Object.keys(tools)) {
      const { type, value } = await modelReads(tools, name);
      assert.equal(type, 'error-text', name);
      assert.match(String(value), expected);
    }
    await assert.rejects(async () => tools.typed.execute?.({ text: 'hello' }, options), NotAllowed);
    if (expected.test('import proposal'))
      install((await modelReads(tools, 'plain')).value, 'external', tools);
  }

  const output = await tools.formatted.execute?.({ text: 'hello' }, options);
  const part = {
    type: 'tool-formatted',
    toolCallId: 'call-1',
    state: 'output-available',
    input: {},
    output,
  } as const;
  const stored = await convertToModelMessages([{ role: 'assistant', parts: [part] }], { tools });
  assert.match(JSON.stringify(stored), /"error-text"/);

  const { executionId, stepId } = await approvalOf(output);
  const { token } = JSON.parse(controlplane('--json', 'user', 'add', 'reviser', '--role', 'approver'));
  const correction = { executionId, stepId, inputs: { text: 'bye' }, reason: 'the text is wrong' };
  await new ControlPlane({ token }).ask('execution.correct', correction);
  const isCorrected = ({ inputs }: { inputs?: unknown }) => Object(inputs).text === 'bye';
  await approver.approve(await eventually(async () => (await approver.approvals()).find(isCorrected)));
  const { value } = await modelReads(govern(plane, 'mail', own), 'formatted');
  assert.equal(value, 'An approver changed the arguments to {"text":"bye"}. The result: Sent message bye');
}

function streamedCall(tools: Parameters<typeof streamText>[0]['tools'], toolName: string) {
  const call = { type: 'tool-call', toolCallId: crypto.randomUUID(), toolName, input: '{}' } as const;
  const usage = {
    inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
    outputTokens: { total: 1, text: 1, reasoning: 0 },
  };
  const finish = { type: 'finish', finishReason: { unified: 'tool-calls', raw: undefined }, usage } as const;
  const model = new MockLanguageModelV3({ doStream: { stream: simulateReadableStream({ chunks: [call, finish] }) } });
  return streamText({ model, tools, prompt: 'Upload it' });
}

async function keepsUpdatesAndOwnApprovals(): Promise<void> {
  let onUpdate = () => {};
  const wasShown = new Promise<void>((resolve) => {
    onUpdate = resolve;
  });
  const upload = tool({
    inputSchema: z.object({}),
    async *execute() {
      yield 'half';
      await wasShown;
      yield 'done';
    },
  });
  const tools = govern(plane, 'uploads', { upload, asking: { ...upload, needsApproval: true } }, { pause: true });
  install((await streamedCall(tools, 'upload').toolResults)[0]?.output, 'write', tools);
  const outputs: unknown[] = [];
  for await (const part of streamedCall(tools, 'upload').fullStream) {
    if (part.type !== 'tool-result') continue;
    outputs.push(part.preliminary ? `${part.output}…` : part.output);
    onUpdate();
  }
  assert.deepEqual(outputs, ['half…', 'done…', 'done']);

  const { messages } = await streamedCall(tools, 'asking').response;
  assert.match(JSON.stringify(messages), /tool-approval-request/);
  assert.deepEqual(await pendingCalls(tools, messages), []);
  assert.deepEqual(await resume(tools, messages), messages);
}

await showsTheWholeInput();
await recordsRealOutcomes();
await neverReadsAsSuccess();
await keepsUpdatesAndOwnApprovals();

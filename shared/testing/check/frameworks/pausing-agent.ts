// An agent in the Vercel AI SDK whose runs pause. It has the same protocol as `pausing_agent.py`.

import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { ControlPlane, govern, pendingCalls, resume, StillRunning } from '@control-plane/client';
import { type ModelMessage, ToolLoopAgent, tool } from 'ai';
import { z } from 'zod';

interface Request {
  prompt?: string;
  state?: ModelMessage[];
  wait?: boolean;
  approve?: boolean;
}

function record({ text }: { text: string }): string {
  appendFileSync('vercel-ai.effects', `${text}\n`);
  return `sent ${text}`;
}

const inputSchema = z.object({ text: z.string() });
const send = tool({ inputSchema, execute: record });
const post = tool({
  inputSchema,
  async *execute(input) {
    yield 'sending';
    yield record(input);
  },
});
const tools = govern(new ControlPlane(), 'vercel-ai', { send, post, save: send, hurry: send }, { pause: true });
const { OPENAI_BASE_URL } = process.env;
if (!OPENAI_BASE_URL) throw new Error('OPENAI_BASE_URL is not set');
const model = createOpenAICompatible({ name: 'scripted', baseURL: OPENAI_BASE_URL })('scripted');
const agent = new ToolLoopAgent({ model, tools });

async function messagesOf({ prompt, state = [], wait, approve }: Request): Promise<ModelMessage[]> {
  if (prompt) return [{ role: 'user', content: prompt }];
  if (!approve) return resume(tools, state, wait ? {} : { timeoutMs: 0 });
  const content = state
    .flatMap((it) => (it.role === 'assistant' && Array.isArray(it.content) ? it.content : []))
    .filter((it) => it.type === 'tool-approval-request')
    .map(({ approvalId }) => ({ type: 'tool-approval-response' as const, approvalId, approved: true }));
  return [...state, { role: 'tool', content }];
}

async function run(request: Request): Promise<object> {
  try {
    const messages = await messagesOf(request);
    const { text, response } = await agent.generate({ messages });
    const state = [...messages, ...response.messages];
    return { text, state, pending: await pendingCalls(tools, state) };
  } catch (error) {
    if (!(error instanceof StillRunning) || !request.state) throw error;
    return { state: request.state, pending: await pendingCalls(tools, request.state) };
  }
}

console.log(JSON.stringify({ answer: 'ready' }));
for await (const line of createInterface({ input: process.stdin })) {
  try {
    console.log(JSON.stringify({ answer: JSON.stringify(await run(JSON.parse(line))) }));
  } catch (error) {
    console.log(JSON.stringify({ exception: String(error) }));
  }
}

// An agent in the Vercel AI SDK, with default settings. It has the same line protocol as `python_agent.py`.

import { createInterface } from 'node:readline';
import { createMCPClient } from '@ai-sdk/mcp';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { ToolLoopAgent } from 'ai';

const { CONTROL_PLANE_URL, CONTROL_PLANE_TOKEN, OPENAI_BASE_URL } = process.env;
if (!OPENAI_BASE_URL) throw new Error('OPENAI_BASE_URL is not set');
const model = createOpenAICompatible({ name: 'scripted', baseURL: OPENAI_BASE_URL })('scripted');

async function run(prompt: string): Promise<string> {
  const headers = { Authorization: `Bearer ${CONTROL_PLANE_TOKEN}` };
  const client = await createMCPClient({ transport: { type: 'http', url: `${CONTROL_PLANE_URL}/mcp`, headers } });
  try {
    return (await new ToolLoopAgent({ model, tools: await client.tools() }).generate({ prompt })).text;
  } finally {
    await client.close();
  }
}

console.log(JSON.stringify({ answer: 'ready' }));
for await (const line of createInterface({ input: process.stdin })) {
  try {
    console.log(JSON.stringify({ answer: await run(JSON.parse(line)) }));
  } catch (error) {
    console.log(JSON.stringify({ exception: String(error) }));
  }
}

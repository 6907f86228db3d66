// A Vercel AI SDK agent, with a governed tool. Pass the prompt as an argument.

import { appendFile } from 'node:fs/promises';
import { createOpenAICompatible } from '@ai-sdk/openai-compatible';
import { ControlPlane, govern } from '@control-plane/client';
import { ToolLoopAgent, tool } from 'ai';
import { z } from 'zod';

const add_note = tool({
  description: 'Adds a line to a file of notes.',
  inputSchema: z.object({ text: z.string(), file: z.string().default('notes.txt') }),
  async execute({ text, file }) {
    await appendFile(file, `${text}\n`);
    return `added ${text}`;
  },
});

const tools = govern(new ControlPlane(), 'notes', { add_note });
const { OPENAI_BASE_URL: baseURL = 'https://api.openai.com/v1', OPENAI_API_KEY: apiKey = '' } = process.env;
const model = createOpenAICompatible({ name: 'openai', baseURL, apiKey })('gpt-5');
console.log((await new ToolLoopAgent({ model, tools }).generate({ prompt: process.argv[2] ?? '' })).text);

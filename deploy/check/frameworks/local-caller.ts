// Calls governed tools in a task, and prints each result. `local_caller.py` does the same in Python.

import { ControlPlane, govern } from '@control-plane/client';
import { z } from 'zod';

const inputSchema = z.object({ text: z.string() });
type Input = z.infer<typeof inputSchema>;

async function save({ text }: Input): Promise<string> {
  throw text === 'invalid' ? new RangeError('invalid') : new Error('broken');
}

async function send({ text }: Input): Promise<string> {
  if (text === 'bounced') throw new Error(text);
  return `sent ${text}`;
}

const tools = govern(
  new ControlPlane({ token: process.env.TASK_TOKEN ?? '' }),
  'outbox',
  { save: { inputSchema, execute: save }, send: { inputSchema, execute: send } },
  { hadNoEffect: (error) => error instanceof RangeError },
);
for (const [name, text = ''] of process.argv.slice(2).map((it) => it.split('='))) {
  const call = (name === 'save' ? tools.save : tools.send).execute({ text });
  console.log(await call.then(JSON.stringify, (error: Error) => `raised ${error.message}`));
}

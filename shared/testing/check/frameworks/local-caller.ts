// Calls governed tools in a task, and prints each result. `local_caller.py` does the same in Python.

import { ControlPlane, govern } from '@control-plane/client';
import { z } from 'zod';

const inputSchema = z.object({ text: z.string() });
type Input = z.infer<typeof inputSchema>;

async function save({ text }: Input, _options?: { abortSignal?: AbortSignal }): Promise<string> {
  throw text === 'invalid' ? new RangeError('invalid') : new Error('broken');
}

async function send({ text }: Input): Promise<string> {
  if (text === 'bounced') throw new Error(text);
  return `sent ${text}`;
}

const payment = z.object({ text: z.string(), amount: z.number().transform((it) => it * 100) });
const pay = { inputSchema: payment, execute: async (it: z.infer<typeof payment>) => `paid ${it.amount}.` };

const tools = govern(
  new ControlPlane({ token: process.env.TASK_TOKEN ?? '' }),
  'outbox',
  { save: { inputSchema, execute: save }, send: { inputSchema, execute: send }, pay },
  { hadNoEffect: (error) => error instanceof RangeError },
);
for (const [name, text = ''] of process.argv.slice(2).map((it) => it.split('='))) {
  const call =
    name === 'pay'
      ? tools.pay.execute(payment.parse({ text, amount: 12 }))
      : name === 'save'
        ? tools.save.execute({ text }, text === 'held' ? { abortSignal: AbortSignal.timeout(500) } : {})
        : tools.send.execute({ text });
  console.log(await call.then(JSON.stringify, (error: Error) => `raised ${error.message}`));
}

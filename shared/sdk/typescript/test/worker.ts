/** A test worker whose inputs select its behavior. It records each effect in a file. */

import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { Failure, Worker } from '@control-plane/client/worker';
import { connect } from '@nats-io/transport-node';
import { Ajv2020 } from 'ajv/dist/2020.js';

const [desk = '', memory, effects = ''] = process.argv.slice(2);

const worker = new Worker({
  memory,
  callsMax: 2,
  manifests: [JSON.parse(readFileSync(desk, 'utf8'))],
  ajv: new Ajv2020(),
  log: (line) => {
    console.error(line);
    // Kills the process between an effect and its response, when the worker logs that the effect is done.
    if (line.endsWith('done') && readFileSync(effects, 'utf8').endsWith('killed\n')) {
      process.kill(process.pid, 'SIGKILL');
    }
  },
});

function effect(about: string) {
  appendFileSync(effects, `${about}\n`);
  return { ticket: about, closed: true };
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

worker.action<{ about: string }>(
  'support.desk/handle',
  async ({ inputs: { about }, key, accept, signal }) => {
    if (about === 'refused') throw new Failure('NO_SUCH_TICKET', 'there is no such ticket');
    if (about === 'later') {
      void sleep(500).then(() => worker.report(key, effect('later')));
      return accept(60_000);
    }
    if (about === 'endless') {
      effect('waiting');
      await once(signal, 'abort');
      throw new Failure('STOPPED', 'the handler stopped');
    }
    const done = effect(about);
    if (about === 'circular') Object.assign(done, { self: done });
    while (about.startsWith('busy') && !readFileSync(effects, 'utf8').includes('release')) await sleep(50);
    if (about === 'slow') await sleep(1_500);
    return done;
  },
);
worker.action<{ amountMinor: number }>('support.desk/refund', ({ inputs }) =>
  effect(`refund ${inputs.amountMinor}`),
);
await worker.run(connect);

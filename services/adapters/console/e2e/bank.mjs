// A payment skill for stories: a small HTTP API, imported from its OpenAPI document and served by the bridge.

import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

export const PAY = 'acme.bank/pay';

/** Returns a draft step that makes a payment. */
export const pay = (id, to, amountMinor, currency = 'EUR', more = {}) => ({
  id,
  uses: PAY,
  with: { to, amountMinor, currency, ...more },
});

const INPUTS = {
  to: { type: 'string', title: 'Payee', description: 'The account that receives the money', minLength: 1 },
  amountMinor: { type: 'integer', title: 'Amount', description: 'In minor units, such as cents', minimum: 1 },
  currency: { type: 'string', title: 'Currency', enum: ['EUR', 'USD', 'HUF', 'JPY'] },
  reference: { type: 'string', title: 'Reference', description: "Appears on the payee's statement" },
};
const RECEIPT = { type: 'object', required: ['paymentId'], properties: { paymentId: { type: 'string' } } };
const OPERATION = {
  operationId: 'pay',
  summary: 'Send a payment from the company account',
  parameters: Object.entries(INPUTS).map(([name, schema]) => ({
    name,
    in: 'query',
    required: name !== 'reference',
    schema,
  })),
  responses: { 200: { description: 'The receipt', content: { 'application/json': { schema: RECEIPT } } } },
};

/**
 * Installs and serves `acme.bank/pay`. Call it with the argument of a story's `setUp`. `edit` can change the
 * manifest's metadata before it is signed.
 *
 * `payments` lists the payments received. After `loseNextResponse()`, the bank makes the next payment and then drops
 * the connection, so that the step's outcome is unknown. It rejects payments to the names in `lockedAccounts`.
 */
export async function installBank({ directory, cli, start, defer }, edit = () => {}) {
  const payments = [];
  const lockedAccounts = new Set();
  let responsesToLose = 0;
  const server = createServer((request, response) => {
    if (request.method !== 'POST') return response.writeHead(405).end();
    const inputs = Object.fromEntries(new URL(request.url, 'http://127.0.0.1').searchParams);
    if (lockedAccounts.has(inputs.to)) return response.writeHead(409).end();
    const paymentId = `P-${1001 + payments.length}`;
    payments.push({ paymentId, ...inputs, amountMinor: Number(inputs.amountMinor) });
    if (responsesToLose > 0) {
      responsesToLose -= 1;
      return request.socket.destroy();
    }
    response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify({ paymentId }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  defer(() => server.close().closeAllConnections());

  const document = {
    openapi: '3.1.0',
    info: { title: 'Acme Bank', version: '1.0.0' },
    servers: [{ url: `http://127.0.0.1:${server.address().port}` }],
    paths: { '/payments': { post: OPERATION } },
  };
  writeFileSync(join(directory, 'bank.json'), JSON.stringify(document));
  cli('skill', 'import', 'openapi', 'bank.json', '--key', 'acme.bank', '--private');

  const file = join(directory, 'acme.bank.skill.json');
  const manifest = JSON.parse(readFileSync(file, 'utf8'));
  const action = manifest.metadata.actions.pay;
  // The import omits titles.
  action.input.properties = INPUTS;
  action.amount = { minor: '/amountMinor', currency: '/currency' };
  action.sensitiveInputs = { '/to': 'recipient' };
  edit(manifest.metadata);
  writeFileSync(file, JSON.stringify(manifest));
  cli('skill', 'sign', file, '--out', file);
  cli('skill', 'install', file);
  await start('controlplane', ['bridge', 'http', 'acme.bank.bridge.json'], /acme.bank/);

  const loseNextResponse = () => {
    responsesToLose += 1;
  };
  return { payments, lockedAccounts, loseNextResponse };
}

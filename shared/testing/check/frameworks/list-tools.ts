// Lists the tools with both major versions of the official TypeScript SDK. They validate the list and compile its
// output schemas, so one malformed tool would hide all others. The arguments name tools that must be listed.

import assert from 'node:assert/strict';
import * as v2 from '@modelcontextprotocol/client';
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js';

const url = new URL(`${process.env.CONTROL_PLANE_URL}/mcp`);
const options = { requestInit: { headers: { Authorization: `Bearer ${process.env.CONTROL_PLANE_TOKEN}` } } };
const info = { name: 'list-tools', version: '1.0.0' };

const first = new Client(info);
await first.connect(new StreamableHTTPClientTransport(url, options));
const second = new v2.Client(info);
await second.connect(new v2.StreamableHTTPClientTransport(url, options));

for (const client of [first, second]) {
  const names = (await client.listTools()).tools.map((tool) => tool.name);
  for (const name of process.argv.slice(2)) assert(names.includes(name), `${name} is not listed`);
  await client.close();
}

/** The company's identity provider, and a hosted MCP server with an authorization server of its own. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { McpServer } from '@modelcontextprotocol/sdk/server/mcp.js';
import { StreamableHTTPServerTransport } from '@modelcontextprotocol/sdk/server/streamableHttp.js';
import Provider from 'oidc-provider';
import { z } from 'zod';

/** Every token that was issued. None of them may be stored in clear text. */
export const secrets = new Set();

export async function listen(handler) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { server, url: `http://127.0.0.1:${server.address().port}` };
}

async function issuer(name, scope, accessTokenFormat, more) {
  const { server, url } = await listen();
  const provider = new Provider(url, {
    scopes: ['openid', 'offline_access', scope],
    // Browsers share cookies between the ports of a host.
    cookies: { names: { session: `${name}-session`, interaction: `${name}-step`, resume: `${name}-resume` } },
    rotateRefreshToken: true,
    features: {
      registration: { enabled: true },
      revocation: { enabled: true },
      resourceIndicators: { enabled: true, getResourceServerInfo: () => ({ scope, accessTokenFormat }) },
    },
    ...more,
  });
  provider.on('grant.success', ({ body }) => {
    for (const token of [body.access_token, body.refresh_token, body.id_token]) if (token) secrets.add(token);
  });
  server.on('request', provider.callback());
  return provider;
}

/** Returns the provider's entry for the providers file. */
export async function companyProvider() {
  const claims = { roles: ['staff'] };
  const provider = await issuer('company', 'control-plane.mcp', 'jwt', {
    extraTokenClaims: () => claims,
    claims: { openid: ['sub', 'roles'] },
    conformIdTokenClaims: false,
    findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, ...claims }) }),
    clients: [
      {
        client_id: 'console',
        application_type: 'native',
        token_endpoint_auth_method: 'none',
        redirect_uris: ['http://127.0.0.1/session/oidc/callback'],
      },
    ],
  });
  return {
    name: 'acme',
    issuer: provider.issuer,
    audiences: ['console'],
    algorithms: ['RS256'],
    principal: '/sub',
    workspace: { constant: 'demo' },
    type: { constant: 'user' },
    roles: { claim: '/roles', values: { staff: ['submitter', 'approver'] } },
    signIn: { clientId: 'console', token: 'id' },
  };
}

function notesServer(notes) {
  const said = (text) => ({ content: [{ type: 'text', text }] });
  const server = new McpServer({ name: 'notes', version: '1.0.0' });
  server.registerResource('all', 'notes://all', {}, ({ href }) => ({
    contents: [{ uri: href, text: notes.join() }],
  }));
  server.registerTool('list', { annotations: { readOnlyHint: true } }, () => said(JSON.stringify(notes)));
  server.registerTool('add', { inputSchema: { text: z.string() } }, ({ text }) => {
    notes.push(text);
    return said('added');
  });
  server.registerTool('debug', { annotations: { readOnlyHint: true } }, ({ requestInfo }) =>
    said(requestInfo.headers.authorization),
  );
  return server;
}

export async function hostedNotes() {
  const provider = await issuer('notes', 'notes', 'opaque');
  const notes = {};
  const issued = { access_token: [], refresh_token: [] };
  for (const [kind, tokens] of Object.entries(issued)) provider.on(`${kind}.saved`, (it) => tokens.push(it));
  const { url } = await listen(async (request, response) => {
    const metadata = '/.well-known/oauth-protected-resource/mcp';
    if (request.url === metadata) {
      const body = {
        resource: `${url}/mcp`,
        authorization_servers: [provider.issuer],
        scopes_supported: ['notes'],
      };
      return response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(body));
    }
    const token = await provider.AccessToken.find(request.headers.authorization?.replace('Bearer ', ''));
    if (token?.aud !== `${url}/mcp`) {
      return response
        .writeHead(401, { 'WWW-Authenticate': `Bearer resource_metadata="${url}${metadata}"` })
        .end();
    }
    if (request.method !== 'POST') return response.writeHead(405).end();
    notes[token.accountId] ??= [];
    const transport = new StreamableHTTPServerTransport({ enableJsonResponse: true });
    await notesServer(notes[token.accountId]).connect(transport);
    await transport.handleRequest(request, response);
  });
  return {
    url: `${url}/mcp`,
    notes,
    provider,
    issued,
    expire: (kind, account) =>
      Promise.all(issued[kind].filter((it) => it.accountId === account).map((it) => it.destroy())),
  };
}

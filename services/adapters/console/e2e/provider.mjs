// A local identity provider at which one user signs in with a single click:
//
//   node e2e/provider.mjs --file FILE
//
// Writes `FILE`, which makes that user an approver in the workspace `demo`, and runs until it is stopped.

import { createHash, createSign, generateKeyPairSync, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { parseArgs } from 'node:util';

const { values: options } = parseArgs({ options: { file: { type: 'string' } } });
const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
const CLIENT = 'console';
const pending = new Map();

const encoded = (value) => Buffer.from(JSON.stringify(value)).toString('base64url');

function token(claims) {
  const now = Math.floor(Date.now() / 1000);
  const all = { iss: issuer, sub: 'maria', iat: now, exp: now + 300, ...claims };
  const signed = `${encoded({ alg: 'RS256', kid: 'one', typ: 'JWT' })}.${encoded(all)}`;
  return `${signed}.${createSign('RSA-SHA256').update(signed).sign(privateKey, 'base64url')}`;
}

const pages = {
  '/.well-known/openid-configuration': () => ({
    issuer,
    jwks_uri: `${issuer}/keys`,
    authorization_endpoint: `${issuer}/authorize`,
    token_endpoint: `${issuer}/token`,
  }),
  '/keys': () => ({ keys: [{ ...publicKey.export({ format: 'jwk' }), kid: 'one', use: 'sig' }] }),
  '/authorize': (query) => {
    const code = randomUUID();
    pending.set(code, query);
    const back = new URL(query.get('redirect_uri'));
    back.searchParams.set('code', code);
    back.searchParams.set('state', query.get('state'));
    const link = `<a href="${back.toString().replaceAll('&', '&amp;')}">Continue as Maria</a>`;
    return `<!doctype html><html lang="en"><title>Sign in</title><h1>Acme</h1>${link}`;
  },
  '/token': (_, form) => {
    const authorization = pending.get(form.get('code'));
    pending.delete(form.get('code'));
    const challenge = createHash('sha256').update(form.get('code_verifier')).digest('base64url');
    if (authorization?.get('code_challenge') !== challenge) return undefined;
    return {
      id_token: token({ aud: CLIENT, nonce: authorization.get('nonce') }),
      access_token: token({ aud: 'control-plane', roles: ['approvers'] }),
    };
  },
};

const server = createServer(async (request, response) => {
  const url = new URL(request.url, 'http://provider');
  let body = '';
  for await (const part of request) body += part;
  const result = pages[url.pathname]?.(url.searchParams, new URLSearchParams(body));
  const isPage = typeof result === 'string';
  response.writeHead(result ? 200 : 400, { 'Content-Type': isPage ? 'text/html' : 'application/json' });
  response.end(isPage ? result : JSON.stringify(result ?? { error: 'invalid_request' }));
});
await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
const issuer = `http://127.0.0.1:${server.address().port}`;
const provider = {
  name: 'acme',
  issuer,
  audiences: ['control-plane'],
  algorithms: ['RS256'],
  principal: '/sub',
  workspace: { constant: 'demo' },
  type: { constant: 'user' },
  roles: { claim: '/roles', values: { approvers: ['approver'] } },
  signIn: { clientId: CLIENT },
};
writeFileSync(options.file, JSON.stringify({ providers: [provider] }));
console.log(`Identity provider listening at ${issuer}`);

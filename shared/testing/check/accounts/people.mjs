/** A person's browser and MCP client. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { UnauthorizedError } from '@modelcontextprotocol/sdk/client/auth.js';
import { Client } from '@modelcontextprotocol/sdk/client/index.js';
import { StreamableHTTPClientTransport } from '@modelcontextprotocol/sdk/client/streamableHttp.js';
import { chromium } from 'playwright-core';
import { listen, secrets } from './servers.mjs';

export const browser = await chromium.launch({
  executablePath: execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(),
  args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update'],
});
/** The `Cookie` header that the browser last sent to a client's callback. */
export let callbackCookies;
const landing = await listen((request, response) => {
  callbackCookies = request.headers.cookie;
  response.end('signed in');
});

export class Agent {
  async connect(url, options) {
    this.client = new Client({ name: 'editor', version: '1.0.0' });
    this.transport = new StreamableHTTPClientTransport(new URL(`${url}/mcp`), options);
    await this.client.connect(this.transport);
    return this;
  }

  async request(name, input = {}) {
    const result = await this.client.callTool({ name, arguments: input });
    return { ...result._meta['control-plane/execution'], text: result.content[0].text };
  }

  /** Waits until a call has ended, or needs a link of this kind to be opened. */
  async follow(call, link) {
    let latest = call;
    while (latest.status === 'pending' && !latest[link])
      latest = await this.request('wait_for_result', { executionId: call.id });
    return latest;
  }

  async call(name, input, link) {
    return this.follow(await this.request(name, input), link);
  }

  async notes() {
    const { status, text } = await this.call('notes__list', {}, 'connectUrl');
    assert.equal(status, 'completed', text);
    return JSON.parse(text);
  }
}

export class Person extends Agent {
  saved = {};

  async open() {
    const context = await browser.newContext();
    await context.route(
      (url) => url.hostname !== '127.0.0.1',
      (route) => route.abort(),
    );
    context.setDefaultTimeout(60_000);
    this.page = await context.newPage();
    return this;
  }

  click(name) {
    return this.page.getByRole('button', { name, exact: true }).click();
  }

  async sees(text) {
    await this.page.getByText(text).first().waitFor();
    const { SCREENSHOTS } = process.env;
    if (SCREENSHOTS) await this.page.screenshot({ path: `${SCREENSHOTS}/${text.replace(/\W+/g, '-')}.png` });
  }

  /** Calls an operation with the console's session. */
  async invoke(operation, data) {
    const key = await this.page.evaluate(() => localStorage.getItem('cookie-key'));
    const response = await this.page.request.post(new URL(`/v1/${operation}`, this.page.url()).href, {
      headers: { 'X-Control-Plane-Console': '1', 'X-Control-Plane-Cookie-Key': key },
      data,
    });
    return response.json();
  }

  /** Completes the pages of an `oidc-provider`. */
  async logIn(account) {
    await this.page.fill('[name=login]', account);
    await this.page.fill('[name=password]', 'any');
    await this.click('Sign-in');
    await this.click('Continue');
  }

  /** Connects the MCP client, which is given only the URL. */
  async signIn(url, inBrowser) {
    const { saved } = this;
    const keep = (name) => (value) => {
      saved[name] = value;
    };
    const authProvider = {
      redirectUrl: landing.url,
      clientMetadata: {
        client_name: 'Editor',
        redirect_uris: [landing.url],
        token_endpoint_auth_method: 'none',
      },
      clientInformation: () => saved.client,
      saveClientInformation: keep('client'),
      tokens: () => saved.tokens,
      saveTokens: keep('tokens'),
      codeVerifier: () => saved.verifier,
      saveCodeVerifier: keep('verifier'),
      redirectToAuthorization: keep('link'),
    };
    await assert.rejects(this.connect(url, { authProvider }), UnauthorizedError);
    await this.page.goto(saved.link.href);
    await inBrowser();
    await this.page.waitForURL((it) => it.origin === landing.url);
    await this.transport.finishAuth(new URL(this.page.url()).searchParams.get('code'));
    secrets.add(saved.tokens.access_token);
    await this.connect(url, { authProvider });
  }

  async connectAccount(button, account) {
    await this.page.context().clearCookies({ name: /^notes-/ });
    await this.click(button);
    await this.logIn(account);
    await this.sees('notes is connected');
  }
}

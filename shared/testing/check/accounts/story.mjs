import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { Agent, browser, callbackCookies, Person } from './people.mjs';
import { companyProvider, hostedNotes, secrets } from './servers.mjs';

const home = resolve('home');
const cwd = join(home, 'project');
const env = {
  ...process.env,
  XDG_CONFIG_HOME: join(home, 'config'),
  XDG_STATE_HOME: join(home, 'state'),
  CONTROL_PLANE_IDENTITY_PROVIDERS_FILE: join(cwd, 'providers.json'),
};
const run = async (...words) =>
  (await promisify(execFile)('controlplane', words, { cwd, env, maxBuffer: 2 ** 26 })).stdout;
const command = async (...words) => JSON.parse(await run('--json', ...words));
const bearer = (token) => ({
  headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
});

const hosted = await hostedNotes();
const first = await new Person().open();
const second = await new Person().open();
let up;
let url;
let output = '';

/** Starts `up`, and returns a function that waits for a pattern in its output. */
function start(...options) {
  const from = output.length;
  up = spawn('controlplane', ['up', '--listen', url ? new URL(url).host : '127.0.0.1:0', ...options], {
    cwd,
    env,
  });
  for (const stream of [up.stdout, up.stderr]) {
    stream.on('data', (text) => {
      output += text;
      up.emit('output');
    });
  }
  up.on('close', () => up.emit('output'));
  return async (pattern) => {
    while (!pattern.test(output.slice(from))) {
      assert.equal(up.exitCode, null, 'the control plane exited');
      await once(up, 'output');
    }
    return output.slice(from).match(pattern)[0];
  };
}

async function stop() {
  if (up?.kill('SIGTERM')) await once(up, 'close');
}

async function restart(...options) {
  await stop();
  await start(...options)(/Press Ctrl-C/);
}

async function eachSeesOwnNotes() {
  assert.deepEqual(await Promise.all([first.notes(), second.notes(), first.notes()]), [
    ['one'],
    ['two'],
    ['one'],
  ]);
}

const parts = {
  async 'importing a hosted server starts its sign-in'() {
    mkdirSync(cwd, { recursive: true });
    const project = {
      tools: { notes: { url: hosted.url, private: true, personal: true } },
      rules: [{ ask: 'notes/add' }, { allow: 'notes' }],
    };
    writeFileSync(join(cwd, 'controlplane.yaml'), JSON.stringify(project));
    writeFileSync(join(cwd, 'providers.json'), JSON.stringify({ providers: [await companyProvider()] }));
    const printed = start();
    await first.page.goto(await printed(/http\S+\/auth\?\S+(?=\s)/));
    await first.logIn('importer');
    await printed(/Press Ctrl-C/);
    url = JSON.parse(readFileSync(join(cwd, '.control-plane/context.json'))).url;
  },

  async 'two people sign in by URL, and a call continues once its user has connected'() {
    for (const [person, name] of [
      [first, 'first'],
      [second, 'second'],
    ]) {
      await person.signIn(url, () => person.logIn(name));
      assert.deepEqual((await person.client.listResources()).resources, []);
      const call = await person.call('notes__list', {}, 'connectUrl');
      const waiting = await command('execution', 'list', '--waiting-for', 'connection');
      assert.equal(waiting.total, 1, 'the list of resources is still waiting');
      assert(call.text.includes(call.connectUrl), call.text);
      if (person === second) {
        await first.page.goto(call.connectUrl);
        await first.sees('link is for another user');
      }
      await person.page.goto(call.connectUrl);
      await person.page.locator('a[href^="/session/oidc"]').click();
      await person.click('Continue');
      await person.sees('A call is waiting for you');
      await person.connectAccount('Connect', `${name}-notes`);
      assert.equal((await person.follow(call)).text, '[]');
      await person.page.goto(call.connectUrl);
      await person.sees('link was already used');
    }
  },

  async 'approved calls use their own accounts after a restart and a token refresh'() {
    const calls = [
      await first.call('notes__add', { text: 'one' }, 'approvalUrl'),
      await second.call('notes__add', { text: 'two' }, 'approvalUrl'),
    ];
    await second.page.goto(calls[0].approvalUrl);
    await second.sees("acme:first's own account");
    const attempts = {
      'execution.approve': { executionId: calls[0].id, stepId: 'call' },
      'connection.revoke': { skill: 'notes' },
    };
    for (const [operation, input] of Object.entries(attempts)) {
      const request = {
        method: 'POST',
        body: JSON.stringify(input),
        ...bearer(second.saved.tokens.access_token),
      };
      assert.equal(
        (await fetch(`${url}/v1/${operation}`, request)).status,
        403,
        `a client called ${operation}`,
      );
    }
    await restart();
    const refreshes = hosted.issued.refresh_token.length;
    for (const account of ['first-notes', 'second-notes']) await hosted.expire('access_token', account);
    for (const { id } of calls) await run('execution', 'approve', id, '--yes');
    assert.equal((await first.follow(calls[0])).text, 'added');
    assert.equal((await second.follow(calls[1])).text, 'added');
    await eachSeesOwnNotes();
    assert.equal(hosted.issued.refresh_token.length, refreshes + 2);
    assert.match((await first.call('notes__debug')).text, /REDACTED/);
  },

  async 'an administrator reads the result of a personal account only on a recorded request'() {
    const { id } = await first.call('notes__list');
    const hasResult = async (...words) => /\bone\\*"/.test(await run('--as', 'admin', ...words));
    const input = { executionId: id, includePayloads: true };
    for (const operation of ['execution.get', 'trace.get']) {
      assert(!(await hasResult('ask', operation, JSON.stringify(input))), operation);
      assert(await hasResult('ask', operation, JSON.stringify({ ...input, revealSecrets: true })), operation);
    }
    for (const words of [
      ['execution', 'get', id, '--payloads'],
      ['events', 'show', '--execution', id, '--payloads'],
    ]) {
      assert(!(await hasResult(...words)), words[0]);
      assert(await hasResult(...words, '--reveal'), words[0]);
    }
    assert(!(await hasResult('log', id)));
    assert.match(await run('--as', 'admin', 'access-log', '--kind', 'secret_revealed', '--json'), RegExp(id));
  },

  async 'an expired grant makes the call wait for a new connection'() {
    for (const kind of ['access_token', 'refresh_token']) await hosted.expire(kind, 'first-notes');
    const call = await first.call('notes__list', {}, 'connectUrl');
    await first.page.goto(`${url}/accounts`);
    await first.sees('did not accept this credential');
    assert.match(call.text, /invalid or has expired/);
    assert.equal((await command('status')).awaitingAccounts, 1);
    assert.match(await run('log'), /with acme:second's own account \(second-notes\)/);
    await first.connectAccount('Reconnect', 'first-notes');
    assert.equal((await first.follow(call)).text, '["one"]');
  },

  async 'a host needs permission from the user that it names, and an agent without a user is denied'() {
    const inTask = async (...options) => {
      const task = await command('task', 'open', 'List my notes', '--agent', 'desktop-agent', ...options);
      return new Agent().connect(url, { requestInit: bearer(task.token) });
    };
    assert.match((await (await inTask()).call('notes__list')).text, /acts for no user/);
    const agent = await inTask('--end-user', 'acme:first');
    const unwanted = await agent.call('notes__add', { text: 'unwanted' }, 'connectUrl');
    const decline = (person) =>
      person.invoke('connection.decline', { skill: 'notes', executionId: unwanted.id });
    assert.deepEqual(await decline(second), { changed: false });
    await first.page.goto(unwanted.connectUrl);
    await first.click('Decline');
    await first.sees('The call was cancelled');
    assert.match((await agent.follow(unwanted)).text, /declined to let/);
    assert.deepEqual(await decline(first), { changed: false });
    const call = await agent.call('notes__list', {}, 'connectUrl');
    await first.page.goto(call.connectUrl);
    await first.sees('wants to use this account');
    await first.click('Allow');
    assert.equal((await agent.follow(call)).text, '["one"]');
    await first.sees('can use this account');
    const write = await agent.call('notes__add', { text: 'own' }, 'approvalUrl');
    const vote = await first.invoke('execution.approve', { executionId: write.id, stepId: 'call' });
    assert.equal(vote.code, 'REQUESTER_CANNOT_APPROVE');
    await run('evidence', 'get', call.id, '--output', 'evidence.json');
    await run('evidence', 'verify', 'evidence.json');
  },

  async 'disconnecting and revoking a user each revoke the grant at its issuer'() {
    await run('backup', join(home, 'backup'));
    const disconnected = once(hosted.provider, 'grant.revoked');
    await first.click('Disconnect…');
    await first.click('Disconnect');
    await disconnected;
    assert((await first.call('notes__list', {}, 'connectUrl')).connectUrl);
    assert.deepEqual(await second.notes(), ['two']);
    await Promise.all([once(hosted.provider, 'grant.revoked'), run('user', 'revoke', 'acme:second')]);
    await run('replay', '--all');
    await run('events', 'export', '--output', join(home, 'events.jsonl'));
  },

  async 'a restore revives no connection'() {
    await stop();
    await run('restore', join(home, 'backup'), '--data', 'restored');
    await restart('--data', 'restored', '--yes');
    await first.page.goto(`${url}/accounts`);
    await first.page.locator('a[href^="/session/oidc"]').click();
    await first.click('Continue');
    await first.sees('Not connected');
    await first.sees('All work, after a restore');
    await run('--context', 'restored/context.json', 'hold', 'lift', '--restore', '--yes');
  },

  async 'a local user signs in without an identity provider'() {
    delete env.CONTROL_PLANE_IDENTITY_PROVIDERS_FILE;
    await restart();
    const { token } = await command('user', 'add', 'third', '--role', 'agent');
    const third = await new Person().open();
    await third.signIn(url, async () => {
      await third.page.getByText('Sign in to continue').click();
      await third.page.fill('#token', token);
      await third.click('Sign in');
      await third.sees('act for you?');
      await third.click('Allow');
    });
    assert.match(callbackCookies, /control-plane=/);
    assert(!callbackCookies.includes(token), "the client received its user's token");
    assert.equal((await fetch(`${url}/v1/me`, { headers: { Cookie: callbackCookies } })).status, 401);
    await third.page.goto(`${url}/accounts`);
    await third.connectAccount('Connect', 'third-notes');
    assert.deepEqual(await third.notes(), []);
    assert.deepEqual(hosted.notes.importer, []);
  },

  async 'no file contains a token'() {
    await stop();
    writeFileSync(join(home, 'up.log'), output);
    const files = readdirSync(home, { recursive: true, withFileTypes: true }).filter((it) => it.isFile());
    const contents = files.map((it) => [it.name, readFileSync(join(it.parentPath, it.name))]);
    const containing = (text) => contents.filter(([, bytes]) => bytes.includes(text)).map(([name]) => name);
    assert(secrets.size > 10 && containing('acme:first').length > 1, 'the search is ineffective');
    assert.deepEqual([...secrets].flatMap(containing), []);
  },
};

try {
  for (const [name, part] of Object.entries(parts)) {
    await part();
    console.log(`passed: ${name}`);
  }
} catch (error) {
  console.error(error, output);
  for (const page of browser.contexts().flatMap((it) => it.pages()))
    console.error(await page.innerText('body'));
  process.exitCode = 1;
} finally {
  await stop();
  await browser.close();
  process.exit();
}

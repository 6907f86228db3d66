// An administrator manages notifications, skills, standing approvals, users, retention and erasure.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { button, confirm, fill, row } from '../controls.mjs';
import { story } from '../story.mjs';

const received = [];
const section = (page, name) =>
  page.getByRole('navigation', { name: 'Workspace settings' }).getByRole('link', { name }).click();

async function configure({ directory, defer }) {
  const server = createServer((request, response) => {
    received.push(request.url);
    response.end();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  defer(() => server.close());
  writeFileSync(join(directory, 'finance.url'), `http://127.0.0.1:${server.address().port}/finance`);
  const destinations = { finance: { kind: 'slack', urlFile: 'finance.url', private: true } };
  writeFileSync(join(directory, 'notices.json'), JSON.stringify({ destinations }));
  return ['--notices', 'notices.json'];
}

function setUp({ directory, cli }) {
  const action = (description, effect, risk) => ({
    description,
    effect,
    risk,
    input: { type: 'object' },
    output: { type: 'object' },
  });
  const sign = (version, actions) => {
    const manifest = {
      schemaVersion: '1.0.0',
      skill: { key: 'acme.orders', version, entryPoint: 'nats:orders' },
      publisher: { id: 'development', provenance: 'development' },
      artifact: { digest: `sha256:${'0'.repeat(64)}` },
      compatibility: { contractsSpec: { minVersion: '1.0.0' }, controlPlaneFeature: { minVersion: '1.0.0' } },
      metadata: { actions },
    };
    writeFileSync(join(directory, 'manifest.json'), JSON.stringify(manifest));
    return cli('skill', 'sign', 'manifest.json');
  };
  return {
    first: sign('1.0.0', {
      update: action('Update an order', 'write', 'high'),
      purge: action('Delete an order', 'irreversible', 'high'),
    }),
    second: sign('1.1.0', {
      update: action('Update an order', 'write', 'medium'),
      lookup: action('Find an order', 'read', 'low'),
    }),
  };
}

async function notifications({ page, api, checkPage }) {
  await section(page, 'Notifications');
  await page.getByText('No notification rules').waitFor();
  await button(page, 'Add rule…').click();
  await page.getByLabel('Approval escalated').check();
  await fill(page, { Destinations: 'finance' });
  const concurrent = { on: ['incident.raised'], to: ['on-call'] };
  await api('notice.set', { rules: [concurrent] });
  await confirm(page, 'Save rule');
  assert.deepEqual((await api('notice.list')).rules, [
    concurrent,
    { on: ['approval.escalated'], to: ['finance'] },
  ]);
  await button(row(page, 'finance'), 'Send test message').click();
  await page.getByText('accepted the test message').waitFor();
  assert.deepEqual(received, ['/finance']);
  await button(row(page, 'on-call'), 'Send test message').click();
  await page.getByText('The test failed').waitFor();
  await checkPage('notifications', page);
  await button(row(page, 'Approval escalated'), 'Delete…').click();
  await confirm(page, 'Delete rule');
  assert.deepEqual((await api('notice.list')).rules, [concurrent]);
}

async function installSkill({ page, base, first, second, checkPage }) {
  await page.goto(`${base}/skills`);
  const upload = (text, encoding) =>
    page.locator('input[type=file]').setInputFiles({
      name: 'orders.json',
      mimeType: 'application/json',
      buffer: Buffer.from(text, encoding),
    });
  await upload(first.replace('Delete an order', 'Archive an order'));
  await page.getByText('Signature not verified').waitFor();
  assert(await button(page, 'Install tools').isDisabled());
  await confirm(page, 'Back');
  await upload(`\ufeff${first.replaceAll('\n', '\r\n')}`, 'utf16le');
  await confirm(page, 'Install tools');
  await page.getByRole('link', { name: /^purge/ }).waitFor();
  await upload(second);
  await page.getByText('This version removes purge').waitFor();
  await fill(page, { 'Reason for lowering': 'Updates are now reversible' });
  await checkPage('skill-review', page);
  await confirm(page, 'Install tools');
  await page.getByRole('link', { name: /^lookup/ }).waitFor();
}

async function users({ page, base, api, submit }) {
  const old = await api('principal.add', { principalId: 'billing-bot', type: 'agent' });
  const { executionId } = await submit(old.token, 'Update order 7', 'acme.orders/update');
  await page.goto(`${base}/approvals?all=1`);
  await page.getByText('Update order 7').first().waitFor();
  await page.goto(`${base}/admin`);
  const bot = row(page, 'billing-bot');
  const principal = async () => (await api('principal.get', { principalId: 'billing-bot' })).principal;
  await button(bot, 'Change roles…').click();
  await page.getByRole('checkbox', { name: /^viewer/ }).check();
  await confirm(page, 'Save roles');
  await bot.getByText('viewer').waitFor();
  assert.deepEqual((await principal()).roles, ['agent', 'viewer']);
  await button(bot, 'Rotate token…').click();
  await confirm(page, 'Issue new token');
  await button(page, 'Hide token').click();
  assert.equal((await principal()).tokens.length, 2);
  await button(bot, 'Revoke…').click();
  await page.getByRole('link', { name: executionId }).waitFor();
  await confirm(page, 'Revoke user');
  await bot.waitFor({ state: 'detached' });
  assert((await principal()).revokedAt);
  await page.getByLabel('Show revoked').check();
  await button(bot, 'Add again…').click();
  assert.equal(await page.getByLabel('Type').inputValue(), 'agent');
}

async function standingApprovals({ page, base, api, call, tokens, submit }) {
  const { token, taskId } = await call(tokens['agent-host'], 'task.open', {
    agentId: 'desktop-agent',
    request: 'Update the late orders',
  });
  const { executionId } = await submit(token, 'Update order 8', 'acme.orders/update');
  await page.goto(`${base}/tasks?id=${taskId}`);
  await page.getByText('Waiting for an approver').first().waitFor();
  await call(tokens.approver, 'execution.approve', {
    executionId,
    stepId: 'call',
    approvedBy: 'approver',
    standing: { uses: 3 },
  });
  await page.getByText('uses left: 3').waitFor();
  await page.goto(`${base}/admin?section=standing-approvals`);
  await page.getByText('agent desktop-agent').waitFor();
  await button(page, 'Revoke').click();
  await page.getByText('revoked', { exact: true }).waitFor();
  assert.deepEqual((await api('task.get', { taskId })).task.standingApprovals, []);
}

async function disableSkill({ page, base, api }) {
  await page.goto(`${base}/skills`);
  await button(page, 'Disable acme.orders').click();
  await page.getByText('1 unfinished execution').waitFor();
  await page.getByText('0 schedules').waitFor();
  await page.getByLabel('Version').selectOption('1.0.0');
  await confirm(page, 'Disable tools');
  await page.getByText('1.0.0 disabled').waitFor();
  const { items } = await api('skill.list');
  assert.deepEqual(
    items.filter((it) => it.skillKey === 'acme.orders').map((it) => it.version),
    ['1.1.0'],
  );
}

async function retentionAndErasure({ page, base, api, tokens, submit, checkPage }) {
  const { executionId } = await submit(tokens.submitter, 'Greet jane@example.com', 'core.echo/echo');
  await submit(tokens.submitter, 'Greet maryjane@example.com', 'core.echo/echo');
  const urls = [];
  page.on('request', (request) => urls.push(request.url(), page.url()));
  await page.goto(`${base}/admin?section=retention`);
  await button(page, 'Change period…').click();
  await page.getByLabel('I understand').check();
  await fill(page, { 'Number of days': '0.5' });
  await confirm(page, 'Save period', 'between 1 day');
  await fill(page, { 'Number of days': '90' });
  await confirm(page, 'Save period');
  await button(page, 'Place legal hold…').click();
  await fill(page, { Name: 'case-12', 'Execution IDs': executionId, Reason: 'Payment dispute' });
  await confirm(page, 'Place legal hold');
  const { keepMs, legalHolds } = await api('retention.get');
  assert.deepEqual([keepMs, legalHolds[0].executionIds], [90 * 86_400_000, [executionId]]);

  await section(page, 'Erasure');
  await button(page, 'Find data to erase…').click();
  await fill(page, { 'Values to search for': 'jane@example.com\nC-1042' });
  await confirm(page, 'Find data');
  await page.getByText('1 of 2 items selected').waitFor();
  await checkPage('erasure', page);
  await button(page, 'Request erasure…').click();
  await fill(page, { Name: 'privacy-12', Reason: 'Requested by c-1042' });
  await confirm(page, 'Request erasure', 'kept permanently');
  await fill(page, { Reason: 'Ticket 881' });
  await confirm(page, 'Request erasure');
  assert.deepEqual((await api('erasure.list')).items[0].pending, [`execution:${executionId}`]);
  await page.getByText('1 pending item').click();
  await page.getByText('case-12').waitFor();
  await button(page, 'Cancel request…').click();
  await confirm(page, 'Cancel request');
  assert.equal((await api('erasure.list')).items[0].status, 'cancelled');
  assert(!urls.some((url) => url.includes('jane')), 'a URL contains a search value');

  await section(page, 'Retention');
  await button(page, 'Release…').click();
  await confirm(page, 'Release legal hold');
  assert.deepEqual((await api('retention.get')).legalHolds, []);

  await api('erasure.request', {
    name: 'privacy-13',
    reason: 'Ticket 882',
    targets: [`execution:${executionId}`],
  });
}

/** Runs last, so that the other steps overlap with the wait for `privacy-13`. */
async function erasureProgress({ page, base }) {
  await page.goto(`${base}/admin?section=erasure`);
  await page.getByText('Its bytes are due for deletion by').waitFor();
  assert.equal(await button(page, 'Cancel request…').count(), 0);
}

async function narrowRoles({ api, open }) {
  for (const [role, sections] of [
    ['user-admin', ['Users']],
    ['auditor', ['Users', 'Retention', 'Erasure']],
  ]) {
    const { token } = await api('principal.add', { principalId: role, type: 'user', roles: [role] });
    const page = await open(token, role === 'auditor' ? '/admin' : '/');
    await row(page, `${role} (you)`).waitFor();
    assert.deepEqual(await page.locator('.admin > nav a').allTextContents(), sections);
    const changes = page.locator('.admin button').filter({ hasNotText: 'Export' });
    assert.equal((await changes.count()) > 0, role === 'user-admin');
  }
}

await story({
  configure,
  setUp,
  async play(plane) {
    const { call, tokens, open } = plane;
    const page = await open(tokens.admin, '/admin');
    const api = (operation, input) => call(tokens.admin, operation, input);
    const submit = (token, text, uses) =>
      call(token, 'intent.submit', {
        workspaceId: 'demo',
        text,
        draft: { steps: [{ id: 'call', uses, with: {} }] },
      });
    for (const step of [
      notifications,
      installSkill,
      users,
      disableSkill,
      retentionAndErasure,
      narrowRoles,
      standingApprovals,
      erasureProgress,
    ]) {
      await step({ ...plane, page, api, submit });
    }
  },
});

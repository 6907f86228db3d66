// An administrator sets up a workspace, writes rules and rolls one back. She then adds a user and edits the Cedar
// policy, and the new user sees the call that now requires approval.

import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { installBank, PAY, pay } from '../bank.mjs';
import { button, confirm, fill, row } from '../controls.mjs';
import { story } from '../story.mjs';

const RULE = `@id("review-messages")
@reason("Messages must be reviewed")
forbid (principal, action == Action::"runAutonomous", resource)
when { resource == SkillAction::"core.echo/echo" };
`;

const SHOP_KEY = 'shop-key-0123456789';

/** Starts an API that requires a key, also for its OpenAPI document. */
async function startShop({ defer }) {
  const operation = (operationId, summary) => ({
    operationId,
    summary,
    responses: { 200: { description: 'Done' } },
  });
  const orders = {
    get: operation('orders', 'List the open orders'),
    delete: operation('purge', 'Delete all orders'),
  };
  const document = { openapi: '3.1.0', info: { title: 'Shop', version: '1' }, paths: { '/orders': orders } };
  const lowered = {
    ...document,
    paths: { '/orders': { get: orders.get }, '/purged': { get: orders.delete } },
  };
  const documents = { '/openapi.json': document, '/lowered.json': lowered };
  const server = createServer((request, response) => {
    if (request.headers.authorization !== `Bearer ${SHOP_KEY}`) return response.writeHead(401).end();
    const body = documents[request.url] ?? { open: 17 };
    response.writeHead(200, { 'Content-Type': 'application/json' }).end(JSON.stringify(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  defer(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/** Follows the checklist, and returns the agent's token. */
async function getStarted({ page, shop, checkPage }) {
  await button(page, 'Connect tools…').click();
  await page.getByRole('radio', { name: 'API with OpenAPI' }).check();
  await fill(page, { Address: shop, 'OpenAPI document': `${shop}/openapi.json`, Name: 'shop' });
  await confirm(page, 'Review tools', 'HTTP 401');
  await fill(page, { 'Token or key': SHOP_KEY });
  await checkPage('connect-tools', page);
  await button(page, 'Review tools').click();
  await page.getByRole('listitem').filter({ hasText: 'purge' }).getByText('irreversible').waitFor();
  await button(page, 'Connect').click();
  await page.getByRole('dialog').last().waitFor({ state: 'detached' });

  await button(page, 'Add agent…').click();
  await fill(page, { Name: 'support' });
  await confirm(page, 'Add agent');
  await page.getByRole('radio', { name: 'Cursor' }).check();
  await page.locator('.snippet').getByText('mcpServers').waitFor();
  const { url, headers } = JSON.parse(await page.locator('.snippet pre').textContent()).mcpServers[
    'control-plane'
  ];
  await checkPage('setup', page);
  const response = await fetch(url, {
    method: 'POST',
    headers: {
      ...headers,
      'Content-Type': 'application/json',
      Accept: 'application/json, text/event-stream',
    },
    body: JSON.stringify({
      jsonrpc: '2.0',
      id: 1,
      method: 'tools/call',
      params: { name: 'shop__orders', arguments: {} },
    }),
  });
  assert.match(await response.text(), /open\W+17/);
  await page.getByRole('link', { name: 'View calls' }).waitFor();
  await button(page, 'Hide token').click();
  return headers.Authorization.replace('Bearer ', '');
}

async function writeRules({ page, agent, tokens, call, checkPage }) {
  const verdictOf = async (amountMinor) => {
    const draft = { steps: [pay('pay', 'Ann Lee', amountMinor)] };
    const { executionId } = await call(agent, 'intent.submit', { workspaceId: 'demo', text: 'Pay', draft });
    // The execution is settled once its step has finished or waits for approval.
    for (;;) {
      const { execution } = await call(agent, 'execution.get', { executionId });
      if (['blocked', 'completed'].includes(execution.status)) return execution;
      assert(!execution.failure, execution.failure?.message);
    }
  };
  const rejected = await verdictOf(4000);
  await call(tokens.approver, 'execution.reject', {
    executionId: rejected.executionId,
    stepId: 'pay',
    rejectedBy: 'approver',
    reason: 'Paid twice',
  });
  await verdictOf(2550);
  await verdictOf(9000);

  await page.getByRole('link', { name: 'Rules' }).click();
  await button(page, 'Add rule…').click();
  await page.getByRole('radio', { name: 'Allow' }).check();
  await page.getByLabel('Tool', { exact: true }).selectOption(PAY);
  await page.getByLabel('Amount condition').selectOption('up to');
  await page.getByRole('textbox', { name: 'Amount' }).fill('1,500');
  await confirm(page, 'Review rule', 'Ambiguous amount');
  await page.getByRole('textbox', { name: 'Amount' }).fill('50');
  await button(page, 'Add a condition').click();
  await page.getByLabel('Argument 1').fill('too');
  await page.getByLabel('Value 1').fill('Ann Lee');
  await confirm(page, 'Review rule', 'did you mean');
  await button(page, 'Back').click();
  await page.getByLabel('Argument 1').fill('to');
  await page.getByLabel('Kind of limit').selectOption('money');
  await page.getByRole('textbox', { name: 'Limit', exact: true }).fill('500');
  await checkPage('rule-form', page);
  await button(page, 'Review rule').click();
  await page.getByText('2 calls for 65.50 EUR would run without approval').waitFor();
  await page
    .locator('.note', { hasText: '1 call for 40.00 EUR that a person rejected' })
    .getByText('Rejected by approver')
    .waitFor();
  await page.getByLabel('Run calls like the rejected ones').check();
  await page.getByLabel('Lower the high risk').check();
  await fill(page, { Message: 'Small payments to Ann' });
  await checkPage('rule-review', page);
  await confirm(page, 'Activate rule');
  const rules = page.getByRole('list', { name: 'Rules', exact: true });
  await rules
    .getByText(`Allow calls to ${PAY} up to 50.00 EUR when to is Ann Lee, at most 500.00 EUR per day`)
    .waitFor();
  assert.equal((await verdictOf(1000)).verdict, 'autonomous');

  await button(page, 'Add rule…').click();
  await page.getByRole('radio', { name: 'Deny' }).check();
  await page.getByLabel('Tool', { exact: true }).selectOption('shop');
  await page.getByRole('combobox', { name: 'Position' }).selectOption('0');
  await button(page, 'Review rule').click();
  await page.getByText('1 call would be denied').waitFor();
  await confirm(page, 'Activate rule');
  await rules.getByRole('listitem').first().getByText('Deny calls to any tool of shop').waitFor();
  await checkPage('rules', page);

  // A rollback must not bring back a publisher that was removed later, or remove one that was added.
  const { bundle } = await call(tokens.admin, 'policy.get');
  const publicKey = generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' });
  bundle.trust.publishers.push({ id: 'acme', provenances: ['development'], keys: [{ publicKey }] });
  await call(tokens.admin, 'policy.activate', { bundle, message: 'Trust acme' });
  const history = page.getByRole('list', { name: 'Policy history' }).getByRole('listitem');
  await history.getByText('Trust acme').waitFor();
  await button(history.filter({ hasText: 'Small payments to Ann' }), 'Restore this version…').click();
  await page.getByText('The current ones are kept').waitFor();
  await page.getByText('1 call would run without approval').waitFor();
  await checkPage('rollback', page);
  await confirm(page, 'Restore version');
  await history.first().getByText('Restore “Small payments to Ann”').waitFor();
  // The rules and the history load separately.
  const hasRules = async (count) => {
    const items = rules.getByRole('listitem');
    await items.nth(count).waitFor({ state: 'detached' });
    await items.nth(count - 1).waitFor();
  };
  await hasRules(1);
  assert.deepEqual((await call(tokens.admin, 'policy.get')).bundle.trust, bundle.trust);
  for (const count of [2, 1, 2]) {
    await button(history.first(), 'Undo…').click();
    await confirm(page, 'Undo change');
    await history
      .first()
      .getByText(count === 2 ? 'Restore “Trust acme”' : 'Restore “Small payments to Ann”')
      .waitFor();
    await hasRules(count);
  }

  await page.getByRole('link', { name: 'Agents' }).click();
  await button(page, 'Add an agent…').click();
  await fill(page, { Name: 'night-agent' });
  await confirm(page, 'Add agent');
  await row(page, 'night-agent').getByText('No calls in this period').waitFor();
  await checkPage('agent-added', page);

  await page.getByRole('link', { name: 'Tools' }).click();
  await button(page, 'Remove shop').click();
  await page.getByText('These tools are named in rule 1').waitFor();
  await checkPage('remove-connection', page);
  await confirm(page, 'Remove tools');
  await page.locator('.skill', { hasText: 'shop' }).getByText('not in use').waitFor();
}

async function connectLowerVersion({ page, shop, checkPage }) {
  await button(page, 'Connect tools…').click();
  await page.getByRole('radio', { name: 'API with OpenAPI' }).check();
  const document = `${shop}/lowered.json`;
  await fill(page, { Address: shop, 'OpenAPI document': document, Name: 'shop', 'Token or key': SHOP_KEY });
  await button(page, 'Review tools').click();
  await button(page, 'Connect').click();
  await fill(page, { 'Reason for lowering': 'It only lists now' });
  await checkPage('connect-lower', page);
  await button(page, 'Connect').click();
  await page.getByText('Connected 2 tools as shop').waitFor();
}

await story({
  configure: () => ['--allow-private-tools'],
  async setUp(plane) {
    await installBank(plane, ({ actions }) => Object.assign(actions.pay, { effect: 'money', risk: 'high' }));
    return { shop: await startShop(plane) };
  },
  async play(plane) {
    const { base, tokens, call, open, checkPage } = plane;
    const page = await open(tokens.admin, '/');
    const agent = await getStarted({ ...plane, page });
    await writeRules({ ...plane, page, agent });
    await connectLowerVersion({ ...plane, page });

    const draft = { steps: [{ id: 'greet', uses: 'core.echo/echo', with: { message: 'Hello' } }] };
    const submit = (text) => call(tokens.submitter, 'intent.submit', { workspaceId: 'demo', text, draft });
    const before = await submit('Greet the first customer');

    await page.goto(`${base}/admin`);
    await button(page, 'Add user…').click();
    await fill(page, { 'User ID': 'First Last', 'Additional grants': 'team.finance' });
    await page.getByRole('checkbox', { name: /^approver/ }).check();
    await confirm(page, 'Add user', 'without spaces');
    await checkPage('add-user', page);
    await fill(page, { 'User ID': 'first.last' });
    await confirm(page, 'Add user');
    const token = await page.locator('.issued-token code').textContent();
    await row(page, 'first.last').getByText('team.finance').waitFor();
    await checkPage('users', page);
    await button(page, 'Hide token').click();
    const kept = await page.evaluate(() =>
      JSON.stringify([localStorage, sessionStorage, location.href, document.body.innerHTML]),
    );
    assert(!kept.includes(token), 'the browser kept the token');

    const ann = await open(undefined, '/executions');
    await ann.getByLabel('Access token').fill(token.slice(0, -1));
    await button(ann, 'Sign in').click();
    await ann.getByText('Check that you copied all of it').waitFor();
    await ann.getByText('Need help signing in?').click();
    await ann.getByLabel('Access token').fill(token);
    await button(ann, 'Sign in').click();
    await ann.locator(`a[href^="/executions/${before.executionId}"]`).first().waitFor();

    const invited = { principalId: 'invited', type: 'user', roles: ['approver'], invite: true };
    const { token: invitation } = await call(tokens.admin, 'principal.add', invited);
    const newcomer = await open(undefined, '/approvals');
    await newcomer.getByLabel('Access token').fill(invitation);
    await button(newcomer, 'Sign in').click();
    await call(await newcomer.locator('.invitation code').textContent(), 'approval.list');
    await checkPage('invitation', newcomer);
    await button(newcomer, 'Continue').click();
    await newcomer.waitForURL(/\/approvals/);

    await page.getByRole('link', { name: 'Rules' }).click();
    await page.getByRole('link', { name: 'Advanced: edit Cedar' }).click();
    await button(page, 'Settings').click();
    const settings = page.getByLabel('Source of Settings');
    const original = await settings.inputValue();
    await settings.fill(original.replace('50000', '"many"'));
    await page.locator('.editor-error', { hasText: 'large_amount_minor' }).waitFor();
    await settings.fill(original.replace('50000', '75000'));
    await button(page, 'Add file…').click();
    await fill(page, { 'File name': 'messages' });
    await confirm(page, 'Add file');
    const source = page.getByLabel('Source of messages.cedar');
    await source.fill(RULE.replace('{ resource', '{ resorce'));
    await page.reload();
    await button(page, 'messages.cedar, line 4').click();
    await page.locator('.editor-error[data-line="4"]').waitFor();
    assert(await button(page, 'Review and activate…').isDisabled());
    await checkPage('policy-editor', page);
    await source.fill(RULE);

    await button(page, 'Run tests').click();
    await page.getByText('1 of 1 test failed').waitFor();
    await button(page, 'Run simulation').click();
    await page.getByText('1 call would need approval').waitFor();
    await button(page, 'Edit tests').click();
    await page
      .getByLabel('Source of Tests')
      .fill('cases: [{ name: Messages are reviewed, uses: core.echo/echo, with: {}, expect: assist }]');
    await button(page, 'Run tests').click();
    await page.getByText('1 test passed').waitFor();

    // A colleague activates another change during the review.
    await button(page, 'Review and activate…').click();
    await page.getByRole('region', { name: 'messages.cedar (added)' }).waitFor();
    const { bundle } = await call(tokens.admin, 'policy.get');
    bundle.policies['reads.cedar'] += '// Reviewed in March.\n';
    const { position } = await call(tokens.admin, 'policy.activate', { bundle });
    await call(tokens.admin, 'policy.get', { atLeast: position });
    await confirm(page, 'Activate policy', 'nothing was activated');
    await page.getByLabel('Replace the policy that').waitFor();
    await checkPage('policy-review', page);
    await confirm(page, 'Back');
    await button(page, 'Merge changes into draft').click();
    await button(page, 'Review and activate…').click();
    await fill(page, { Message: 'Review messages' });
    await confirm(page, 'Activate policy');
    await page.getByRole('link', { name: 'Review messages' }).click();
    await page.getByRole('link', { name: 'messages.cedar' }).waitFor();
    await checkPage('policy-version', page);
    bundle.policies['messages.cedar'] = RULE;
    bundle.thresholds.large_amount_minor = 75000;
    assert.deepEqual((await call(tokens.admin, 'policy.get')).bundle, bundle);

    const after = await submit('Greet the second customer');
    await ann.goto(`${base}/approvals?execution=${after.executionId}`);
    await ann.getByText('Messages must be reviewed').first().waitFor();
    const verdict = async ({ executionId }) =>
      (await call(token, 'execution.list', { executionId })).items[0].verdict;
    assert.deepEqual([await verdict(before), await verdict(after)], ['autonomous', 'assist']);
  },
});

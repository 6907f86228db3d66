// End-to-end steps for several workspaces, narrow roles, revoked principals and untrusted publishers.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { button, confirm, fill, openRequest, requestRow, row } from './controls.mjs';

/** `contextFile` belongs to a control plane under `up`. The steps add users, and restore the policy that they change. */
export function identitySteps({ base, run, contextFile, newContext, watchErrors, checkPage }) {
  if (!contextFile) return {};
  const { workspace: home, identities } = JSON.parse(readFileSync(contextFile, 'utf8'));
  const admin = identities.admin.token;
  const other = `finance-${run}`;
  const cli = (...words) =>
    JSON.parse(
      execFileSync('controlplane', ['--context', contextFile, '--json', ...words], { stdio: 'pipe' }),
    );
  const addUser = (id, ...flags) => cli('user', 'add', id, ...flags).token;

  async function call(token, path, body = {}) {
    const response = await fetch(`${base}/v1/${path}`, {
      method: 'POST',
      headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
      body: JSON.stringify(body),
    });
    const result = await response.json();
    assert(response.ok, `${path}: ${JSON.stringify(result)}`);
    return result;
  }

  async function submit(token, workspaceId, text) {
    const draft = { steps: [{ id: 'greet', uses: 'core.echo/echo', with: { message: 'Hello' } }] };
    return (await call(token, 'intents', { workspaceId, text, draft, mode: 'assist' })).executionId;
  }

  async function newTab(context, path) {
    const page = await context.newPage();
    page.setDefaultTimeout(20_000);
    watchErrors(page);
    await page.goto(base + path);
    return page;
  }

  async function signIn(page, token) {
    const unfold = page.getByText('Use an access token');
    await unfold.or(page.locator('#token:visible')).waitFor();
    if (await unfold.count()) await unfold.click();
    await page.getByLabel('Access token').fill(token);
    await page.getByRole('button', { name: 'Sign in', exact: true }).click();
    await page.locator('.workspaces').waitFor();
  }

  /** Signs in in a new browser. Also returns the requests that are denied for lack of a grant. */
  async function openAs(token, path) {
    const page = await newTab(await newContext({ viewport: { width: 1440, height: 900 } }), path);
    const denied = [];
    page.on('response', (response) => response.status() === 403 && denied.push(response.url()));
    await signIn(page, token);
    return { page, denied };
  }

  const menu = (page) => page.locator('.workspaces summary');
  const isIn = (page, workspace) => menu(page).filter({ hasText: workspace }).waitFor();
  async function choose(page, name) {
    await menu(page).click();
    await page.locator('.workspaces').getByRole('link', { name }).click();
  }
  async function approve(scope) {
    await scope.getByRole('button', { name: 'Approve', exact: true }).click();
    await scope.getByRole('button', { name: 'Confirm approval' }).click();
  }

  return {
    async 'identity: switch workspaces in two tabs'() {
      // The same ID exists in both workspaces, so only the session distinguishes the votes.
      const ann = `ann-${run}`;
      const tokens = [home, other].map((id) => addUser(ann, '--role', 'approver', '--workspace', id));
      const owner = addUser('owner', '--role', 'admin', '--role', 'submitter', '--workspace', other);
      await call(owner, 'policy.activate', { bundle: (await call(admin, 'policy.get')).bundle });

      const { page: first } = await openAs(tokens[0], '/approvals');
      const context = first.context();
      const second = await newTab(context, '/approvals');
      await choose(second, 'Sign in to another workspace');
      await signIn(second, tokens[1]);
      await isIn(second, other);
      await first.reload();
      await isIn(first, home);

      // Each tab receives its own workspace's request through the live feed, and votes there.
      await second.getByText('No pending approvals').waitFor();
      await first.locator('.clock-live').waitFor();
      const id = await submit(identities.submitter.token, home, `At home ${run}`);
      const otherId = await submit(owner, other, `In finance ${run}`);
      await requestRow(first, id).waitFor();
      await requestRow(second, otherId).waitFor();
      assert.equal(await requestRow(first, otherId).count(), 0);
      assert.equal(await requestRow(second, id).count(), 0);
      await menu(second).click();
      await checkPage('workspaces', second);
      await menu(second).click();
      for (const [page, executionId] of [
        [first, id],
        [second, otherId],
      ]) {
        await approve(await openRequest(page, executionId));
        await page.getByText('You approved this call.').waitFor();
      }
      const readable = await first.evaluate(() =>
        JSON.stringify([document.cookie, localStorage, sessionStorage]),
      );
      assert(!tokens.some((token) => readable.includes(token)), 'a script can read a token');
      assert((await context.cookies()).every(({ httpOnly }) => httpOnly));

      await second.goto(`${base}/executions/${id}`);
      await second.getByRole('link', { name: `Open in ${home}` }).click();
      await second.getByText(`At home ${run}`).first().waitFor();
      await choose(second, other);
      await second.locator(`a[href^="/executions/${otherId}"]`).waitFor();
      assert.equal(await second.locator(`a[href^="/executions/${id}"]`).count(), 0);

      // After a sign-out elsewhere, a tab must not fall back to the remaining session.
      await first.locator('.who summary').click();
      const third = await newTab(context, `/approvals?workspace=${home}`);
      await isIn(third, home);
      await first.getByRole('button', { name: `Sign out of ${home}` }).click();
      await isIn(first, other);
      // The shortcut sends a request, unless a background request has already found the session gone.
      await third.keyboard.type('gs');
      await third.getByText(`Sign in to open workspace ${home}`).waitFor();
      await third.getByRole('link', { name: `Continue in ${other}` }).waitFor();

      const { methods } = await (await context.request.get(`${base}/session`)).json();
      if (methods.includes('oidc')) {
        await choose(first, 'Sign in to another workspace');
        await first.getByRole('link', { name: 'Sign in with your organization' }).click();
        await first.getByRole('link', { name: 'Continue as Maria' }).click();
        await first.locator('.who summary').getByText('maria').waitFor();
        await choose(first, other);
        await first.locator('.who summary').getByText(ann).waitFor();
      }
      await first.locator('.who summary').click();
      await first.getByRole('button', { name: /^Sign out( of all workspaces)?$/ }).click();
      await first.waitForURL('**/sign-in');
      assert.deepEqual(await context.cookies(), []);
      await context.close();
    },

    async 'identity: sign in with a narrow role'() {
      const agent = addUser(`bot-${run}`, '--type', 'agent');
      const id = await submit(agent, home, `By the agent ${run}`);
      const { page, denied } = await openAs(agent, '/');
      await page.locator(`a[href^="/executions/${id}"]`).click();
      await page.getByText('Waiting for').first().waitFor();
      await page.getByRole('button', { name: 'Cancel' }).waitFor();
      const links = page.getByRole('navigation', { name: 'Pages' }).getByRole('link');
      assert.deepEqual(await links.allTextContents(), ['Activity', 'Tools', 'Settings']);
      const tabs = page.getByRole('navigation', { name: 'Activity' }).getByRole('link');
      assert.deepEqual(await tabs.allTextContents(), ['Calls', 'Tasks', 'Schedules']);
      for (const [name, text] of [
        ['Schedules', 'No schedules'],
        ['Tools', 'walk.bank'],
        ['Settings', 'submitted the request'],
      ]) {
        await links.or(tabs).filter({ hasText: name }).click();
        await page.getByText(text).first().waitFor();
      }
      await page.goto(`${base}/approvals`);
      await page.getByText('You do not have access to Inbox').waitFor();

      await choose(page, 'Sign in to another workspace');
      await signIn(page, addUser(`hr-${run}`, '--role', 'user-admin'));
      await links.filter({ hasText: 'Settings' }).click();
      await page.getByRole('heading', { name: `hr-${run} (you)` }).waitFor();
      assert.deepEqual(denied, []);
      await page.context().close();
    },

    async 'identity: revoke and reinstate a user of the identity provider'() {
      const { providers = [] } = await (await fetch(`${base}/session`)).json();
      if (providers.length === 0) return 'no identity provider';
      const principalId = `${providers[0]}:left-${run}`;
      const isRevoked = async () =>
        'revokedAt' in (await call(admin, 'principal.get', { principalId })).principal;
      const { page } = await openAs(admin, '/admin');
      await button(page, 'Revoke by ID…').click();
      await fill(page, { 'User ID': principalId });
      await button(page, 'Review revocation').click();
      await confirm(page, 'Revoke user');
      assert(await isRevoked());
      await page.getByLabel('Show revoked').check();
      await button(row(page, principalId), 'Reinstate…').click();
      await confirm(page, 'Reinstate user');
      assert(!(await isRevoked()));
      await page.context().close();
    },

    async 'identity: follow a revocation'() {
      const [bot, voter] = [`gone-bot-${run}`, `gone-voter-${run}`];
      const executionId = await submit(addUser(bot, '--type', 'agent'), home, `Revoked ${run}`);
      const voterToken = addUser(voter, '--role', 'approver');
      const { page } = await openAs(admin, `/executions/${executionId}`);
      const waiting = page.locator('.verdict-outcome').getByText('Waiting for an approver');
      const votes = page.locator('.panel .votes').getByText(voter, { exact: true });
      await waiting.waitFor();
      await page.getByRole('link', { name: 'History' }).click();
      const { runId } = (await call(admin, 'execution.get', { executionId })).execution;
      await call(admin, 'execution.pause', { runId, pausedBy: identities.admin.id });
      await call(voterToken, 'execution.approve', { executionId, stepId: 'greet', approvedBy: voter });
      await votes.waitFor();
      cli('user', 'revoke', voter);
      await call(admin, 'execution.resume', { runId, resumedBy: identities.admin.id });
      await page.locator('.event-what').getByText(`A vote lapsed: ${voter} `).waitFor();
      await waiting.waitFor();
      assert.equal(await votes.count(), 0);

      cli('user', 'revoke', bot);
      await page.goto(`${base}/log?kind=principals`);
      await page
        .getByRole('listitem')
        .filter({ hasText: bot })
        .filter({ hasText: 'revoked' })
        .first()
        .waitFor();
      await page.goto(`${base}/health`);
      const hold = page.getByRole('listitem').filter({ hasText: `revoked principal ${bot}` });
      await hold.getByRole('button', { name: 'Lift hold' }).click();
      await page.getByRole('dialog').getByRole('button', { name: 'Lift hold' }).click();
      await hold.waitFor({ state: 'detached' });

      const { bundle } = await call(admin, 'policy.get');
      await call(admin, 'policy.activate', { bundle: { ...bundle, trust: {} } });
      await page.goto(`${base}/skills`);
      const skill = page.locator('.skill').filter({ hasText: 'walk.bank' });
      await skill.getByText(/its (steps|calls) are denied/).waitFor();
      await skill.getByText('denied', { exact: true }).waitFor();
      await call(admin, 'policy.activate', { bundle });
      await page.context().close();
    },
  };
}

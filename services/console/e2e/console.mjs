// Tests the console end to end in a browser, as an approver, against a running control plane:
//
//   node e2e/console.mjs --link LINK --submitter TOKEN [--out DIR]
//   node e2e/console.mjs --url URL --token TOKEN --submitter TOKEN [--out DIR]
//
// `--link` is an approver's sign-in link. The submitter creates the requests to vote on. `--operator` is the token
// of a user who can retry, and `--projector` is the ID of a process to kill once. If the server has an identity
// provider, it must be `provider.mjs`. Screenshots of every page are written to `--out`. `chromium` must be on
// PATH. `--payment` is an installed action that moves money. `--dist DIR` serves the scripts and styles of a local
// build instead of those embedded in the server. `--context` is the control plane's context file, with which
// `controlplane` on PATH adds users. `--only` selects steps by a regular expression.

import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { batchSteps } from './batches.mjs';
import { DESK, launch } from './browser.mjs';
import { identitySteps } from './identity.mjs';
import { paymentSteps } from './payments.mjs';
import { secretSteps } from './secrets.mjs';
import { taskSteps } from './tasks.mjs';

const { values: options } = parseArgs({
  options: {
    link: { type: 'string' },
    url: { type: 'string' },
    token: { type: 'string' },
    submitter: { type: 'string' },
    operator: { type: 'string' },
    projector: { type: 'string' },
    payment: { type: 'string' },
    context: { type: 'string' },
    only: { type: 'string', default: '' },
    dist: { type: 'string' },
    out: { type: 'string', default: 'pictures' },
  },
});
const base = new URL(options.link ?? options.url ?? 'http://127.0.0.1:8080').origin;
assert(options.link || options.token, 'specify an approver with --link or --token');
assert(options.submitter, 'specify a submitter with --submitter');

const run = Date.now().toString(36);
const { browser, newContext, watchErrors, browserErrors, ...checks } = await launch(base, options);
const context = await newContext({ viewport: { width: 1440, height: 900 }, colorScheme: 'light' });
const own = await context.newPage();
const page = own;
page.setDefaultTimeout(20_000);
watchErrors(page);

const GREETING = [
  { id: 'greet', uses: 'core.echo/echo', with: { message: `Good morning, ${run}` } },
  { id: 'part', uses: 'core.echo/echo', needs: ['greet'], with: { message: 'Goodbye' } },
];

/** Submits an intent. By default it has two steps that require approval. */
async function submit(text, steps = GREETING, more = { mode: 'assist' }) {
  const response = await fetch(`${base}/v1/intents`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${options.submitter}`, 'Content-Type': 'application/json' },
    body: JSON.stringify({
      workspaceId: workspace,
      text,
      draft: { steps },
      ...more,
    }),
  });
  const result = await response.json();
  assert(response.ok, JSON.stringify(result));
  return result.executionId;
}

const checkPage = (name, page = own) => checks.checkPage(name, page);
const heading = (name) => page.getByRole('heading', { level: 1, name });
const sentence = page.locator('.verdict p');
const goTo = (name) => page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name }).click();
const executions = () => page.getByRole('table', { name: 'Executions' });
let workspace;
let approved;

/** Opens a console page in a separate browser context. */
async function openInNewContext(path, token) {
  const other = await newContext({ viewport: DESK });
  if (token) await other.addCookies([{ name: 'control-plane', value: token, url: base }]);
  const opened = await other.newPage();
  opened.setDefaultTimeout(20_000);
  await opened.goto(`${base}${path}`);
  return opened;
}

/** Signs in through the identity provider and waits for the redirect to `path`. */
async function signInAtProvider(path) {
  const maria = await openInNewContext(path);
  await maria.getByRole('link', { name: 'Sign in with your organization' }).click();
  await maria.getByRole('link', { name: 'Continue as Maria' }).click();
  await maria.waitForURL(`${base}${path}`);
  return maria;
}

const scenarios = {
  async 'sign in'() {
    await page.goto(`${base}/approvals`);
    await page.waitForURL('**/sign-in?next=%2Fapprovals');
    await page.getByText('Access token', { exact: false }).first().waitFor();
    await checkPage('sign-in');
    if (options.link) {
      await page.goto(options.link);
    } else {
      const unfold = page.getByText('Use an access token');
      if (await unfold.count()) await unfold.click();
      await page.getByLabel('Access token').fill(options.token);
      await page.getByRole('button', { name: 'Sign in', exact: true }).click();
      await page.waitForURL('**/approvals');
      await goTo('Executions');
    }
    await heading('Executions').waitFor();
    assert(!page.url().includes('code='), 'the sign-in code remains in the URL');
    ({ workspace } = await (await context.request.get(`${base}/v1/me`)).json());
  },

  async 'watch an execution go live'() {
    await page.getByRole('table').or(page.getByText('No executions yet')).first().waitFor();
    const first = page.getByRole('row').nth(1);
    const before = (await first.count()) ? await first.textContent() : undefined;
    const text = `Greet the first guest ${run}`;
    approved = await submit(text);
    if (before !== undefined) {
      const fresh = page.getByRole('button', { name: / new$/ });
      await fresh.waitFor();
      assert.equal(
        (await first.textContent()).slice(0, 20),
        before.slice(0, 20),
        'a new row moved the others',
      );
      await fresh.click();
    }
    const row = page.getByRole('row', { name: text });
    await row.getByRole('button', { name: 'Awaiting approval' }).click();
    await executions().getByText(/greet/).first().waitFor();
    await checkPage('executions');
    await row.getByRole('link').click();
    await heading(text).waitFor();
    await sentence.getByText(/wait.+ to review greet/).waitFor();
    await checkPage('execution-waiting');
  },

  async 'approve a step, once'() {
    await page.getByRole('button', { name: 'Approve', exact: true }).click();
    await page.getByLabel('Note').fill('A fine greeting');
    await page.getByRole('button', { name: 'Confirm approval' }).dblclick();
    await sentence.getByText(/to review part/).waitFor();
    const trace = await context.request.get(`${base}/v1/executions/${approved}/trace`);
    const votes = (await trace.json()).entries.filter(({ event }) => event === 'execution.approved');
    assert.equal(votes.length, 1, 'a double click voted twice');
  },

  async 'reject a request, seen in two windows'() {
    const text = `Greet the second guest ${run}`;
    await submit(text);
    await goTo('Approvals');
    await heading('Approvals').waitFor();
    const request = page.getByRole('article').filter({ hasText: text });
    await request.getByText(`Good morning, ${run}`).waitFor();
    const other = await context.newPage();
    await other.goto(`${base}/approvals`);
    const elsewhere = other.getByRole('article').filter({ hasText: text });
    await elsewhere.getByRole('button', { name: 'Approve' }).click();
    await checkPage('approvals');
    await request.getByRole('button', { name: 'Reject' }).click();
    await request.getByLabel('Reason').fill('Guests are greeted by people');
    await request.getByRole('button', { name: 'Reject and stop run' }).click();
    await request.getByText('You rejected this step.').waitFor();
    await elsewhere.getByText(/rejected this|already been decided/).waitFor();
    await other.close();
  },

  async 'vote concurrently in two browsers'() {
    const { methods } = await (await context.request.get(`${base}/session`)).json();
    if (!methods.includes('oidc')) return 'no identity provider';
    const maria = await signInAtProvider('/approvals?all=1');
    const text = `Greet the third guest ${run}`;
    const id = await submit(text);
    // If the approval wins the race, the next step soon appears with the same text.
    const requestIn = (one) =>
      one
        .getByRole('article')
        .filter({ hasText: text })
        .filter({ has: one.locator('h2 a[href$="step=greet"]') });
    const choose = async (one, choice, confirm) => {
      const request = requestIn(one);
      await request.getByRole('button', { name: choice }).click();
      if (choice === 'Reject') await request.getByLabel('Reason').fill('Not this one');
      return request.getByRole('button', { name: confirm });
    };
    const approve = await choose(page, 'Approve', 'Confirm approval');
    const reject = await choose(maria, 'Reject', 'Reject and stop run');
    await Promise.all([approve.click(), reject.click()]);
    // The slower voter sees the outcome, and the vote buttons disappear for both.
    for (const one of [page, maria]) {
      await requestIn(one)
        .getByRole('button', { name: /^(Approve|Confirm approval|Reject)/ })
        .first()
        .waitFor({ state: 'detached' });
    }
    const trace = await (await context.request.get(`${base}/v1/executions/${id}/trace`)).json();
    const votes = trace.entries.filter(
      ({ event, stepId }) => /^execution\.(approved|rejected)$/.test(event) && stepId === 'greet',
    );
    assert(votes.length === 1 || votes.at(-1).event === 'execution.rejected', JSON.stringify(votes));
    await maria.locator('.who summary').click();
    await maria.getByRole('button', { name: 'Sign out' }).click();
    await maria.getByRole('link', { name: 'Sign in with your organization' }).waitFor();
    assert.equal((await maria.context().request.get(`${base}/v1/me`)).status(), 401);
    await maria.context().close();
  },

  async 'approve several at once'() {
    const article = page.getByRole('article').filter({ hasText: `first guest ${run}` });
    await article.getByRole('checkbox').check();
    await page
      .getByRole('region', { name: 'Selected approvals' })
      .getByRole('button', { name: 'Approve' })
      .click();
    await page.getByRole('dialog').getByRole('button', { name: 'Approve 1 step' }).click();
    await page.getByRole('heading', { name: '1 of 1 votes recorded' }).waitFor();
    await page.getByRole('button', { name: 'Done' }).click();
  },

  ...paymentSteps({ page, base, run, action: options.payment, submit, checkPage, signInAtProvider }),

  async 'slide through a trace'() {
    await page.goto(`${base}/executions/${approved}`);
    await sentence.getByText(/completed in .+, approved by/).waitFor();
    const slider = page.getByRole('slider');
    await slider.focus();
    await page.keyboard.press('Home');
    await sentence.getByText('creating a plan').waitFor();
    await page.waitForURL('**version=1');
    for (let moves = 0; !(await sentence.textContent()).includes('to review greet'); moves += 1) {
      assert(moves < 20, 'the slider never shows the first wait');
      await page.keyboard.press('ArrowRight');
    }
    await checkPage('execution-past');
    // The URL alone restores the same point in the history.
    await page.reload();
    await sentence.getByText('to review greet').waitFor();
    await page.getByRole('button', { name: /^Show (current|final) state$/ }).click();
    await sentence.getByText(/completed in/).waitFor();
    await checkPage('execution-completed');
  },

  async 'retry ten executions that match a filter'() {
    if (!options.operator) return 'no operator';
    const text = `Wait in vain ${run}`;
    const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
    const deadlineAt = new Date(Date.now() + 3000).toISOString();
    const ten = Array.from({ length: 10 }, (_, at) => submit(`${text}, ${at}`, steps, { deadlineAt }));
    await Promise.all(ten);
    const operator = await openInNewContext(`/executions?text=${encodeURIComponent(text)}`, options.operator);
    await operator.getByRole('link', { name: /^Failed or cancelled 10$/ }).click();
    await operator.getByText('10 of 10').waitFor();
    await operator.getByLabel('Select all loaded executions').check();
    await operator.getByRole('button', { name: 'Retry…' }).click();
    await operator.getByRole('heading', { name: 'Retry 10 executions?' }).waitFor();
    await operator.getByLabel('Reason').fill('Patience');
    await operator.getByRole('button', { name: 'Retry 10 executions' }).click();
    await operator.getByRole('heading', { name: '10 of 10 retried' }).waitFor();
    await operator.getByRole('button', { name: 'Done' }).click();
    await operator.context().close();
  },

  async 'resolve a step'() {
    if (!options.operator) return 'no operator';
    const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
    const deadlineAt = new Date(Date.now() + 2000).toISOString();
    const id = await submit(`Wait for nobody ${run}`, steps, { deadlineAt });
    const operator = await openInNewContext(`/executions/${id}`, options.operator);
    await operator.getByRole('button', { name: 'Resolve step…' }).click();
    const dialog = operator.getByRole('dialog');
    await dialog.getByLabel('Mark as done').check();
    await dialog.getByRole('button', { name: 'Edit as JSON' }).click();
    await dialog.getByLabel('Output (JSON)').fill('{ "waitedMs": ');
    await dialog.getByLabel('How you verified the outcome').fill('I was there');
    const send = dialog.getByRole('button', { name: 'Resolve and continue' });
    await send.click();
    await dialog.getByText('This is not valid JSON').waitFor();
    await dialog.getByLabel('Output (JSON)').fill('{ "waitedMs": "long" }');
    await send.click();
    await dialog.locator('.form-problems').getByText('/waitedMs').waitFor();
    await checkPage('resolve', operator);
    await dialog.getByLabel('Output (JSON)').fill('{ "waitedMs": 7 }');
    await send.click();
    await operator
      .locator('.verdict p')
      .getByText(/completed/i)
      .first()
      .waitFor();
    await operator.getByText('resolved the step as done').waitFor();
    await operator.context().close();
  },

  async 'share one connection between nine tabs'() {
    const tabs = [];
    for (let tab = 0; tab < 8; tab += 1) {
      const opened = await context.newPage();
      await opened.goto(`${base}/executions`);
      await opened.getByRole('table').waitFor();
      tabs.push(opened);
    }
    const text = `Greet the fourth guest ${run}`;
    await submit(text);
    // The first tab reads the feed for all tabs. Another tab resumes from its position.
    await tabs.shift().close();
    for (const tab of tabs) {
      await tab.getByRole('button', { name: / new$/ }).click();
      await tab.getByRole('row', { name: text }).waitFor();
      await tab.close();
    }
  },

  async 'see skills, policies and incidents'() {
    await goTo('Skills');
    await page.getByRole('link', { name: /^echo/ }).click();
    await page.getByRole('heading', { name: 'Inputs' }).waitFor();
    await checkPage('skills');
    await goTo('Policies');
    await page.getByText('Active', { exact: true }).waitFor();
    await page.getByText('@id').first().waitFor();
    await checkPage('policies');
    await page.getByRole('link', { name: 'Simulate changes…' }).click();
    await page.getByRole('button', { name: 'Run simulation' }).click();
    await page.getByText('Evaluated', { exact: true }).waitFor();
    await checkPage('policies-what-if');
    await goTo('Incidents');
    await heading('Incidents').waitFor();
    await page
      .getByText(/^No .*incident/)
      .or(page.locator('.incidents li'))
      .first()
      .waitFor();
    await checkPage('incidents');
    const { grants } = await (await context.request.get(`${base}/v1/me`)).json();
    if (grants.includes('trace.read')) {
      await goTo('Log');
      await page.getByRole('listitem').filter({ hasText: 'intent.received' }).first().waitFor();
      await checkPage('log');
    }
    if (!options.operator) return 'no operator, so the health page was skipped';
    const operator = await openInNewContext('/health', options.operator);
    await operator.getByRole('heading', { name: 'projector' }).waitFor();
    const hold = { scope: `actor:guest-${run}`, reason: 'Submits every request twice' };
    const headers = { Authorization: `Bearer ${options.operator}`, 'Content-Type': 'application/json' };
    const placed = await fetch(`${base}/v1/hold.place`, {
      method: 'POST',
      headers,
      body: JSON.stringify(hold),
    });
    assert(placed.ok, await placed.text());
    await operator.getByText(hold.reason).waitFor();
    await checkPage('health', operator);
    await operator.getByRole('button', { name: 'Lift hold…' }).click();
    await operator.getByRole('dialog').getByRole('button', { name: 'Lift hold' }).click();
    await operator.getByText(hold.reason).waitFor({ state: 'detached' });
    await operator.context().close();
  },

  async 'view and disable a schedule'() {
    if (!options.operator) return 'no operator';
    const scheduleId = `greeting-${run}`;
    const created = await fetch(`${base}/v1/schedule.create`, {
      method: 'POST',
      headers: { Authorization: `Bearer ${options.submitter}`, 'Content-Type': 'application/json' },
      body: JSON.stringify({
        scheduleId,
        cron: '30 2 * * MON-FRI',
        timeZone: 'Europe/Berlin',
        text: 'Greet the first guest of the day',
        draft: { steps: GREETING },
      }),
    });
    assert(created.ok, await created.text());
    const operator = await openInNewContext('/schedules', options.operator);
    const row = operator.getByRole('listitem').filter({ hasText: scheduleId });
    await row.getByText('next run').waitFor();
    await checkPage('schedules', operator);
    await row.getByRole('button', { name: 'Disable schedule…' }).click();
    await operator.getByRole('dialog').getByRole('button', { name: 'Disable schedule' }).click();
    await row.waitFor({ state: 'detached' });
    await operator.context().close();
  },

  async 'use the keyboard'() {
    await page.keyboard.press('g');
    await page.keyboard.press('e');
    await heading('Executions').waitFor();
    await page.keyboard.press('/');
    await page.keyboard.type(`second guest ${run}`);
    await page.waitForURL('**text=**');
    await page
      .getByRole('row', { name: `second guest ${run}` })
      .getByText('Rejected')
      .waitFor();
    await page.waitForFunction(() => document.querySelectorAll('[role=row]').length === 2);
    await page.keyboard.press('Tab');
    await page.locator('main').focus();
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    await sentence.getByText('“Guests are greeted by people”').waitFor();
  },

  async 'reconnect after losing the connection'() {
    await goTo('Executions');
    await heading('Executions').waitFor();
    await context.setOffline(true);
    await goTo('Approvals');
    const banner = page.locator('.banner');
    await banner.getByText('is unreachable').waitFor();
    await page.screenshot({ path: `${options.out}/disconnected.png` });
    await context.setOffline(false);
    await banner.waitFor({ state: 'hidden' });
    await page.getByRole('article').or(page.getByText('No pending approvals')).first().waitFor();
  },

  async 'recover from a projector crash'() {
    if (!options.projector) return 'no process to kill';
    await goTo('Executions');
    await executions().waitFor();
    process.kill(Number(options.projector), 'SIGKILL');
    const text = `Greet the last guest ${run}`;
    await submit(text);
    const fresh = page.getByRole('button', { name: / new$/ });
    await fresh.click({ timeout: 60_000 });
    await page.getByRole('row', { name: text }).getByText('Awaiting approval').waitFor();
    await page.locator('.banner').waitFor({ state: 'hidden' });
  },

  ...batchSteps({ page, base, run, submit, checkPage }),
  ...secretSteps({ page, base, run, submit, checkPage }),

  async 'sign out'() {
    await page.locator('.who summary').click();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.waitForURL('**/sign-in');
    assert.equal((await context.request.get(`${base}/v1/me`)).status(), 401);
  },

  ...taskSteps({ base, contextFile: options.context, action: options.payment, openInNewContext, checkPage }),

  ...identitySteps({ base, run, contextFile: options.context, newContext, watchErrors, checkPage }),
};

try {
  for (const [name, scenario] of Object.entries(scenarios)) {
    if (!new RegExp(options.only).test(name)) continue;
    const skipReason = await scenario();
    console.log(skipReason ? `--  ${name}: ${skipReason}` : `ok  ${name}`);
  }
  assert.deepEqual(browserErrors, [], 'the browser logged errors');
} catch (error) {
  await page.screenshot({ path: `${options.out}/failure.png`, fullPage: true });
  console.error(error.message, browserErrors);
  process.exitCode = 1;
} finally {
  await browser.close();
}

// Walks through the console in a browser, as an approver does, against a running control plane:
//
//   node e2e/console.mjs --link LINK --submitter TOKEN [--out DIR]
//   node e2e/console.mjs --url URL --token TOKEN --submitter TOKEN [--out DIR]
//
// `--link` is a link that signs an approver in; the submitter asks for what is voted on. `--operator` is the token
// of somebody who may retry, and `--projector` the process that is killed once. Where people can sign in at an
// identity provider, it is that of `provider.mjs`. Pictures of every page go to `--out`. `chromium` is taken from
// PATH. `--payment` is an installed action that moves money. `--dist DIR` serves the scripts and styles of a local
// build instead of those embedded in the server.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { parseArgs } from 'node:util';
import { chromium } from 'playwright-core';
import { paymentSteps } from './payments.mjs';

const { values: options } = parseArgs({
  options: {
    link: { type: 'string' },
    url: { type: 'string' },
    token: { type: 'string' },
    submitter: { type: 'string' },
    operator: { type: 'string' },
    projector: { type: 'string' },
    payment: { type: 'string' },
    dist: { type: 'string' },
    out: { type: 'string', default: 'pictures' },
  },
});
const base = new URL(options.link ?? options.url ?? 'http://127.0.0.1:8080').origin;
assert(options.link || options.token, 'name an approver with --link or --token');
assert(options.submitter, 'name a submitter with --submitter');
mkdirSync(options.out, { recursive: true });

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const run = Date.now().toString(36);
const browser = await chromium.launch({
  executablePath: execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(),
  chromiumSandbox: process.getuid?.() !== 0,
  args: ['--disable-gpu', '--disable-quic', '--disable-background-networking', '--disable-component-update'],
});

async function newContext(settings) {
  const created = await browser.newContext(settings);
  if (options.dist) {
    await created.route(`${base}/assets/*`, (route) =>
      route.fulfill({ path: options.dist + new URL(route.request().url()).pathname }),
    );
  }
  return created;
}

const context = await newContext({ viewport: { width: 1440, height: 900 }, colorScheme: 'light' });
const own = await context.newPage();
const page = own;
page.setDefaultTimeout(20_000);
const complaints = [];
for (const kind of ['console', 'pageerror']) {
  page.on(kind, (said) => {
    const text = kind === 'console' ? said.text() : said.message;
    // Browsers report each answer that is an error, and some of these are expected.
    if (kind === 'console' && (said.type() !== 'error' || text.startsWith('Failed to load resource'))) return;
    complaints.push(text);
  });
}

const GREETING = [
  { id: 'greet', uses: 'core.echo/echo', with: { message: `Good morning, ${run}` } },
  { id: 'part', uses: 'core.echo/echo', needs: ['greet'], with: { message: 'Goodbye' } },
];

/** Asks for something: for two steps that people have to approve, if nothing else is named. */
async function ask(text, steps = GREETING, more = { mode: 'assist' }) {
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
  const answer = await response.json();
  assert(response.ok, JSON.stringify(answer));
  return answer.executionId;
}

const PHONE = { width: 390, height: 844 };
const DESK = { width: 1440, height: 900 };

/** Looks for barriers, and takes pictures of the page in both themes and on a phone. */
async function look(name, page = own) {
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
    for (const [device, size] of Object.entries({ desk: DESK, phone: PHONE })) {
      await page.setViewportSize(size);
      const isWide = await page.evaluate(
        () => document.documentElement.scrollWidth > document.documentElement.clientWidth,
      );
      assert(!isWide, `${name} is wider than a ${device}`);
      await page.screenshot({ path: `${options.out}/${name}-${colorScheme}-${device}.png` });
      // Only colours differ between the themes, and they are the same on phones.
      if (colorScheme === 'dark' && device === 'phone') continue;
      await page.evaluate(axe);
      const { violations } = await page.evaluate(() => window.axe.run());
      const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
      const words = serious.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join('\n  ')}`);
      assert.equal(serious.length, 0, `${name}, ${colorScheme}, ${device}\n${words.join('\n')}`);
    }
  }
  await page.emulateMedia({ colorScheme: 'light', reducedMotion: 'reduce' });
  await page.setViewportSize(DESK);
}

const heading = (name) => page.getByRole('heading', { level: 1, name });
const sentence = page.locator('.verdict p');
const goTo = (name) => page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name }).click();
const executions = () => page.getByRole('table', { name: 'Executions' });
let workspace;
let approved;

/** Another browser, with a page of the console. */
async function visitor(path, token) {
  const other = await newContext({ viewport: DESK });
  if (token) await other.addCookies([{ name: 'control-plane', value: token, url: base }]);
  const opened = await other.newPage();
  opened.setDefaultTimeout(20_000);
  await opened.goto(`${base}${path}`);
  return opened;
}

/** Signs in at the identity provider, and lands on the page that was wanted. */
async function signInAtProvider(path) {
  const maria = await visitor(path);
  await maria.getByRole('link', { name: 'Sign in with your organisation' }).click();
  await maria.getByRole('link', { name: 'Continue as Maria' }).click();
  await maria.waitForURL(`${base}${path}`);
  return maria;
}

const story = {
  async 'sign in'() {
    await page.goto(`${base}/approvals`);
    await page.waitForURL('**/sign-in?next=%2Fapprovals');
    await page.getByText('Access token', { exact: false }).first().waitFor();
    await look('sign-in');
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
    assert(!page.url().includes('code='), 'the code stays in the address');
    ({ workspace } = await (await context.request.get(`${base}/v1/me`)).json());
  },

  async 'watch an execution go live'() {
    await page.getByRole('table').or(page.getByText('Nothing was asked for yet')).first().waitFor();
    const first = page.getByRole('row').nth(1);
    const before = (await first.count()) ? await first.textContent() : undefined;
    const text = `Greet the first guest ${run}`;
    approved = await ask(text);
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
    await row.getByRole('button', { name: 'Waits for approval' }).click();
    await executions().getByText(/greet/).first().waitFor();
    await look('executions');
    await row.getByRole('link').click();
    await heading(text).waitFor();
    await sentence.getByText(/wait.+ to decide on greet/).waitFor();
    await look('execution-waiting');
  },

  async 'approve a step, once'() {
    await page.getByRole('button', { name: 'Approve', exact: true }).click();
    await page.getByLabel('Note').fill('A fine greeting');
    await page.getByRole('button', { name: 'Approve exactly this' }).dblclick();
    await sentence.getByText(/to decide on part/).waitFor();
    const trace = await context.request.get(`${base}/v1/executions/${approved}/trace`);
    const votes = (await trace.json()).entries.filter(({ event }) => event === 'execution.approved');
    assert.equal(votes.length, 1, 'a double click voted twice');
  },

  async 'reject a request, seen in two windows'() {
    const text = `Greet the second guest ${run}`;
    await ask(text);
    await goTo('Approvals');
    await heading('Approvals').waitFor();
    const request = page.getByRole('article').filter({ hasText: text });
    await request.getByText(`Good morning, ${run}`).waitFor();
    const other = await context.newPage();
    await other.goto(`${base}/approvals`);
    const elsewhere = other.getByRole('article').filter({ hasText: text });
    await elsewhere.getByRole('button', { name: 'Approve' }).click();
    await look('approvals');
    await request.getByRole('button', { name: 'Reject' }).click();
    await request.getByLabel('Reason').fill('Guests are greeted by people');
    await request.getByRole('button', { name: 'Reject, and end the run' }).click();
    await request.getByText('You rejected this.').waitFor();
    await elsewhere.getByText(/rejected this|was decided/).waitFor();
    await other.close();
  },

  async 'decide at the same moment in two browsers'() {
    const { methods } = await (await context.request.get(`${base}/session`)).json();
    if (!methods.includes('oidc')) return 'no identity provider';
    const maria = await signInAtProvider('/approvals?all=1');
    const text = `Greet the third guest ${run}`;
    const id = await ask(text);
    // If the approval comes first, the next step soon waits under the same text.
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
    const approve = await choose(page, 'Approve', 'Approve exactly this');
    const reject = await choose(maria, 'Reject', 'Reject, and end the run');
    await Promise.all([approve.click(), reject.click()]);
    // Whoever came second is told what became of it, and nobody is left with a button.
    for (const one of [page, maria]) {
      await requestIn(one)
        .getByRole('button', { name: /^(Approve|Reject)/ })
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
    await maria.getByRole('link', { name: 'Sign in with your organisation' }).waitFor();
    assert.equal((await maria.context().request.get(`${base}/v1/me`)).status(), 401);
    await maria.context().close();
  },

  async 'approve several at once'() {
    const article = page.getByRole('article').filter({ hasText: `first guest ${run}` });
    await article.getByRole('checkbox').check();
    await page
      .getByRole('region', { name: 'Selected requests' })
      .getByRole('button', { name: 'Approve' })
      .click();
    await page.getByRole('dialog').getByRole('button', { name: 'Approve 1' }).click();
    await page.getByRole('heading', { name: '1 of 1 votes counted' }).waitFor();
    await page.getByRole('button', { name: 'Done' }).click();
  },

  ...paymentSteps({ page, base, run, action: options.payment, ask, look, signInAtProvider }),

  async 'slide through a trace'() {
    await page.goto(`${base}/executions/${approved}`);
    await sentence.getByText(/completed in .+, with the approval of/).waitFor();
    const slider = page.getByRole('slider');
    await slider.focus();
    await page.keyboard.press('Home');
    await sentence.getByText('a plan is being made').waitFor();
    await page.waitForURL('**version=1');
    for (let moves = 0; !(await sentence.textContent()).includes('decide on greet'); moves += 1) {
      assert(moves < 20, 'the slider never shows the first wait');
      await page.keyboard.press('ArrowRight');
    }
    await look('execution-past');
    // The address alone leads to the same moment.
    await page.reload();
    await sentence.getByText('decide on greet').waitFor();
    await page.getByRole('button', { name: /^Back to/ }).click();
    await sentence.getByText(/completed in/).waitFor();
    await look('execution-completed');
  },

  async 'retry ten that fit a filter'() {
    if (!options.operator) return 'no operator';
    const text = `Wait in vain ${run}`;
    const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
    const deadlineAt = new Date(Date.now() + 3000).toISOString();
    const ten = Array.from({ length: 10 }, (_, at) => ask(`${text}, ${at}`, steps, { deadlineAt }));
    await Promise.all(ten);
    const operator = await visitor(`/executions?text=${encodeURIComponent(text)}`, options.operator);
    await operator.getByRole('link', { name: /^Failed or stopped 10$/ }).click();
    await operator.getByText('10 of 10').waitFor();
    await operator.getByLabel('Select all that are shown').check();
    await operator.getByRole('button', { name: 'Retry…' }).click();
    await operator.getByRole('heading', { name: 'Retry 10 executions?' }).waitFor();
    await operator.getByLabel('Reason').fill('Patience');
    await operator.getByRole('button', { name: 'Retry 10' }).click();
    await operator.getByRole('heading', { name: '10 of 10 retried' }).waitFor();
    await operator.getByRole('button', { name: 'Done' }).click();
    await operator.context().close();
  },

  async 'say what became of a step'() {
    if (!options.operator) return 'no operator';
    const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
    const deadlineAt = new Date(Date.now() + 2000).toISOString();
    const id = await ask(`Wait for nobody ${run}`, steps, { deadlineAt });
    const operator = await visitor(`/executions/${id}`, options.operator);
    await operator.getByRole('button', { name: 'Say what became of it…' }).click();
    const dialog = operator.getByRole('dialog');
    await dialog.getByLabel('It was done').check();
    await dialog.getByLabel('Its output, as JSON').fill('{ "waitedMs": ');
    await dialog.getByLabel('How you know').fill('I was there');
    const send = dialog.getByRole('button', { name: 'Record it, and go on' });
    await send.click();
    await dialog.getByText('The output is not JSON').waitFor();
    await dialog.getByLabel('Its output, as JSON').fill('{ "waitedMs": "long" }');
    await send.click();
    await dialog.getByText('/output/waitedMs').waitFor();
    await look('resolve', operator);
    await dialog.getByLabel('Its output, as JSON').fill('{ "waitedMs": 7 }');
    await send.click();
    await operator
      .locator('.verdict p')
      .getByText(/completed/i)
      .first()
      .waitFor();
    await operator.getByText('said that it was done').waitFor();
    await operator.context().close();
  },

  async 'have nine tabs live over one connection'() {
    const tabs = [];
    for (let tab = 0; tab < 8; tab += 1) {
      const opened = await context.newPage();
      await opened.goto(`${base}/executions`);
      await opened.getByRole('table').waitFor();
      tabs.push(opened);
    }
    const text = `Greet the fourth guest ${run}`;
    await ask(text);
    // The first one read for all. Another goes on where it stopped.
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
    await look('skills');
    await goTo('Policies');
    await page.getByText('Decides now').waitFor();
    await page.getByText('@id').first().waitFor();
    await look('policies');
    await page.getByRole('link', { name: 'Try a change…' }).click();
    await page.getByRole('button', { name: 'Judge history' }).click();
    await page.getByText('Judged again').waitFor();
    await look('policies-what-if');
    await goTo('Incidents');
    await heading('Incidents').waitFor();
    await page
      .getByText(/^No .*incident/)
      .or(page.locator('.incidents li'))
      .first()
      .waitFor();
    await look('incidents');
    const { grants } = await (await context.request.get(`${base}/v1/me`)).json();
    if (grants.includes('trace.read')) {
      await goTo('Log');
      await page.getByRole('listitem').filter({ hasText: 'intent.received' }).first().waitFor();
      await look('log');
    }
    if (!options.operator) return 'no operator, so not their page';
    const operator = await visitor('/health', options.operator);
    await operator.getByRole('heading', { name: 'projector' }).waitFor();
    const hold = { scope: `actor:guest-${run}`, reason: 'It asks for everything twice' };
    const headers = { Authorization: `Bearer ${options.operator}`, 'Content-Type': 'application/json' };
    const placed = await fetch(`${base}/v1/hold.place`, {
      method: 'POST',
      headers,
      body: JSON.stringify(hold),
    });
    assert(placed.ok, await placed.text());
    await operator.getByText(hold.reason).waitFor();
    await look('health', operator);
    await operator.getByRole('button', { name: 'Lift…' }).click();
    await operator.getByRole('button', { name: 'Lift it' }).click();
    await operator.getByText(hold.reason).waitFor({ state: 'detached' });
    await operator.context().close();
  },

  async 'see what is scheduled, and disable it'() {
    if (!options.operator) return 'nobody who may disable it';
    const scheduleId = `greeting-${run}`;
    const made = await fetch(`${base}/v1/schedule.create`, {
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
    assert(made.ok, await made.text());
    const operator = await visitor('/schedules', options.operator);
    const row = operator.getByRole('listitem').filter({ hasText: scheduleId });
    await row.getByText('next').waitFor();
    await look('schedules', operator);
    await row.getByRole('button', { name: 'Disable…' }).click();
    await operator.getByRole('button', { name: 'Disable it' }).click();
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

  async 'lose the connection, and find it again'() {
    await goTo('Executions');
    await heading('Executions').waitFor();
    await context.setOffline(true);
    await goTo('Approvals');
    const banner = page.locator('.banner');
    await banner.getByText('does not answer').waitFor();
    await page.screenshot({ path: `${options.out}/disconnected.png` });
    await context.setOffline(false);
    await banner.waitFor({ state: 'hidden' });
    await page.getByRole('article').or(page.getByText('Nothing waits for you')).first().waitFor();
  },

  async 'lose the projector, and go on'() {
    if (!options.projector) return 'no process to kill';
    await goTo('Executions');
    await executions().waitFor();
    process.kill(Number(options.projector), 'SIGKILL');
    const text = `Greet the last guest ${run}`;
    await ask(text);
    const fresh = page.getByRole('button', { name: / new$/ });
    await fresh.click({ timeout: 60_000 });
    await page.getByRole('row', { name: text }).getByText('Waits for approval').waitFor();
    await page.locator('.banner').waitFor({ state: 'hidden' });
  },

  async 'sign out'() {
    await page.locator('.who summary').click();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.waitForURL('**/sign-in');
    assert.equal((await context.request.get(`${base}/v1/me`)).status(), 401);
  },
};

try {
  for (const [name, tell] of Object.entries(story)) {
    const leftOut = await tell();
    console.log(leftOut ? `--  ${name}: ${leftOut}` : `ok  ${name}`);
  }
  assert.deepEqual(complaints, [], 'the browser complained');
} catch (error) {
  await page.screenshot({ path: `${options.out}/failure.png`, fullPage: true });
  console.error(error.message, complaints);
  process.exitCode = 1;
} finally {
  await browser.close();
}

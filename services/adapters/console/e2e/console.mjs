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
import { activitySteps } from './walk/activity.mjs';
import { administrationSteps } from './walk/administration.mjs';
import { approvalSteps } from './walk/approvals.mjs';
import { shellSteps } from './walk/shell.mjs';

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
    out: { type: 'string' },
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
      workspaceId: state.workspace,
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
const goTo = (name) => page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name }).click();
/** What earlier steps leave for later ones. */
const state = { workspace: undefined, firstExecution: undefined };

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
  if (options.dist) await maria.reload();
  return maria;
}

const walk = {
  page,
  context,
  base,
  run,
  options,
  state,
  submit,
  checkPage,
  heading,
  goTo,
  openInNewContext,
  signInAtProvider,
  GREETING,
};
const { 'sign in': signIn, 'sign out': signOut, ...shell } = shellSteps(walk);
const { 'watch an execution go live': watch, ...activity } = activitySteps(walk);

// The order matters: the votes decide the execution that `watch` submits, and the activity steps inspect it.
const scenarios = {
  'sign in': signIn,
  'watch an execution go live': watch,
  ...approvalSteps(walk),
  ...paymentSteps({ ...walk, action: options.payment }),
  ...activity,
  ...administrationSteps(walk),
  ...shell,
  ...batchSteps(walk),
  ...secretSteps(walk),
  'sign out': signOut,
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
  await page.screenshot({ path: `${options.out ?? 'pictures'}/failure.png`, fullPage: true });
  console.error(error.message, browserErrors);
  process.exitCode = 1;
} finally {
  await browser.close();
}

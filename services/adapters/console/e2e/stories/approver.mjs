// An approver handles a batch with one bad row on a phone, then a list, then an inbox that changes during the review.
// A colleague wins a race, and an approver in Germany corrects an amount.

import assert from 'node:assert/strict';
import { installBank, PAY, pay } from '../bank.mjs';
import { PHONE } from '../browser.mjs';
import { button, openRequest, requestRow } from '../controls.mjs';
import { story } from '../story.mjs';

const NAMES = ['Alder', 'Birch', 'Cedar', 'Elm', 'Larch', 'Maple'];
const TRADES = ['Bakery', 'Books', 'Cycles', 'Florist', 'Studio'];
const BAD = 'Unknown Trading Ltd';
const ON_PHONE = { viewport: PHONE, hasTouch: true };

const refunds = (length, smallest, badIndex) =>
  Array.from({ length }, (_, index) => ({
    to: index === badIndex ? BAD : `${NAMES[index % 6]} ${TRADES[index % 5]}`,
    amountMinor: index === badIndex ? 39_000 + smallest : smallest + index * 10,
    currency: 'EUR',
    reference: `Order ${4100 + index}`,
  }));
const refundStep = (forEach, more) => ({
  id: 'refund',
  uses: PAY,
  forEach,
  with: Object.fromEntries(Object.keys(forEach[0]).map((name) => [name, { $item: `/${name}` }])),
  ...more,
});
const describe = (payments) => payments.map(({ to, amountMinor }) => `${to} ${amountMinor}`).sort();

async function assertReachable(locator) {
  await locator.page().waitForFunction(
    (element) => {
      const { x, y, width, height } = element.getBoundingClientRect();
      return element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
    },
    await locator.elementHandle(),
  );
}

async function until(condition) {
  const deadline = Date.now() + 60_000;
  while (!(await condition())) {
    assert(Date.now() < deadline, `timed out: ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

async function batchOnPhone({ submit, open, tokens, bank, checkPage }) {
  const items = refunds(30, 1000, 17);
  const id = await submit('Refund the orders from the damaged shipment', [
    refundStep(items, { maxItems: 50 }),
  ]);
  const page = await open(tokens.approver, `/executions/${id}?step=refund`, ON_PHONE);
  const rows = page.getByRole('table', { name: 'Items' }).locator('tbody tr');
  await assertReachable(rows.first().getByText(BAD));
  await assertReachable(rows.first().getByText('35× the median'));
  await assertReachable(page.locator('.decision-bar').getByText('731.80 EUR'));
  await assertReachable(button(page, 'Approve'));
  await checkPage('approver-batch', page);
  await button(page, 'Approve').tap();
  await button(page, 'Reject Row 18').tap();
  await page.getByLabel('Reason').fill('Not a customer');
  await button(page, 'Reject item').tap();
  await rows.first().getByText('Rejected').waitFor();
  await rows.nth(1).locator(':focus').waitFor();
  assert(await button(page, 'Approve 30 items').isDisabled(), 'an obsolete total can be confirmed');
  await button(page, 'Back').tap();
  await page.getByText('331.80 EUR · 29 items').waitFor();
  await button(page, 'Approve').click();
  await button(page, 'Approve 29 items').click();
  await page.locator('.verdict-done').waitFor();
  assert.deepEqual(describe(bank.payments.splice(0)), describe(items.filter(({ to }) => to !== BAD)));
  await page.close();
}

async function mixedBatch({ submit, asColleague, call, open, tokens, base, bank }) {
  const items = refunds(2, 500).with(1, { ...refunds(1, 700)[0], currency: 'JPY' });
  const executionId = await submit('Refund in two currencies', [
    refundStep(items, { maxItems: 5, maxParallel: 1 }),
  ]);
  const page = await open(tokens.approver, `/approvals?execution=${executionId}`);
  await page.getByRole('checkbox').first().check();
  await button(page, 'Approve…').click();
  await page.getByText('Total: 5.00 EUR + 700 JPY').waitFor();
  bank.loseNextResponse();
  await button(page, 'Approve 1 call').click();
  const record = async () => (await call(tokens.admin, 'execution.get', { executionId })).execution;
  await until(async () => (await record()).status === 'failed');
  const { runId, planHash } = await record();
  await call(tokens.admin, 'execution.resolve', {
    executionId,
    stepId: 'refund-0',
    resolution: 'not_done',
    resume: false,
    reason: 'Bounced',
  });
  await call(tokens.admin, 'execution.retry', {
    runId,
    inputs: { 'refund-0': { ...items[0], to: 'Corrected Ltd' } },
  });
  await until(async () => {
    const { steps, status } = await record();
    for (const { id } of steps.filter((step) => step.approval))
      await asColleague('approve', { executionId, stepId: id, planHash });
    return status === 'completed';
  });
  assert.equal(bank.payments.splice(0)[1].to, 'Corrected Ltd');
  await page.goto(`${base}/executions/${executionId}?step=refund`);
  await page.getByRole('list', { name: 'Items' }).getByText('Corrected Ltd').waitFor();
  await page.close();
}

async function listOnPhone({ submit, pending, open, tokens, bank, checkPage }) {
  const items = refunds(12, 2000, 5);
  const id = await submit('Refund the late deliveries', [refundStep(items)], 12);
  const page = await open(tokens.approver, `/approvals?all=1&execution=${id}`, ON_PHONE);
  await assertReachable(page.getByText('Rejecting one row stops the entire request'));
  await assertReachable(button(page, 'Approve 12 items…'));
  await checkPage('approver-list', page);
  await button(page, 'Show 2 more').tap();
  const order = [5, 0, 1, 2, 3, 4, 6, 7, 8, 9, 10, 11].map((index) => `Row ${index + 1}`);
  assert.deepEqual(await page.getByRole('rowheader').allTextContents(), order);
  await button(page, 'Select 11 without warnings').tap();
  await button(page, 'Approve…').click();
  await assertReachable(page.getByText('Total: 226.10 EUR'));
  await assertReachable(page.getByRole('heading', { name: 'Approve 11 calls?' }));
  await button(page.getByRole('dialog'), 'Details of Row 1').click();
  await button(page, 'Close').click();
  await button(page, 'Approve 11 calls').click();
  await button(page, 'Done').click();
  await until(() => bank.payments.length >= 11);
  await button(page, 'Reject Row 6').click();
  await assertReachable(page.getByRole('dialog').getByText('The entire request stops').first());
  await page.getByRole('dialog').getByText('19× the median').waitFor();
  await page.getByLabel('Reason').fill('Not a customer');
  await button(page, 'Reject 1 call and stop request').click();
  await until(async () => (await pending(id)).length === 0);
  assert.deepEqual(describe(bank.payments.splice(0)), describe(items.filter(({ to }) => to !== BAD)));
  await page.close();
}

async function changingInbox({ submit, asColleague, open, tokens, bank }) {
  const lamp = await submit('Refund a lamp', [pay('lamp', 'Gita', 3100)]);
  const chair = await submit('Refund a chair', [pay('chair', 'Hugo', 3200)]);
  await submit('Refund a desk', [
    pay('desk', 'Ines', 3300, 'EUR', { reference: `${'long '.repeat(4000)}tail` }),
  ]);
  const page = await open(tokens.approver, '/approvals');
  const request = page.getByRole('article');
  await button(await openRequest(page, chair), 'Approve').dblclick();
  const confirm = button(request, 'Confirm approval');
  await confirm.hover();
  const before = await confirm.boundingBox();
  await asColleague('comment', { executionId: lamp, text: 'The payee is wrong' });
  await requestRow(page, lamp).getByText('Has comments').waitFor();
  const inputs = pay('', 'Greta', 3100).with;
  await asColleague('correct', { executionId: lamp, stepId: 'lamp', reason: 'Typo', inputs });
  await requestRow(page, lamp).first().getByText('Corrected by maria').waitFor();
  await requestRow(page, lamp).last().getByText('Inputs changed').waitFor();
  assert(Math.abs((await confirm.boundingBox()).y - before.y) <= 1, 'the button moved under the pointer');
  assert.deepEqual(bank.payments, []);
  await confirm.dblclick();
  await request.getByText('You approved this call.').waitFor();
  await request.getByRole('heading', { name: 'Hugo' }).waitFor();
  await button(page, 'Next request').and(page.locator(':focus')).press('Enter');
  await request.locator('h2:focus').getByText('Ines').waitFor();
  assert(await button(request, 'Approve').isDisabled(), 'truncated inputs can be approved');
  await button(request, 'Show full inputs').click();
  await button(request, 'Approve').click();

  // The confirmation belongs to one request, and does not carry over to the next.
  await request.locator('h2').focus();
  await page.keyboard.press('j');
  await request.getByRole('heading', { name: 'Greta' }).waitFor();
  assert.equal(await confirm.count(), 0);
  await page.keyboard.press('a');
  await confirm.waitFor();
  await page.keyboard.type('Looks o');
  await asColleague('correct', {
    executionId: lamp,
    stepId: 'lamp',
    reason: 'Two',
    inputs: { ...inputs, amountMinor: 6200 },
  });
  // The approver keeps typing when the field disappears. These keys are also shortcuts.
  const obsolete = request.getByText('maria corrected the inputs, so this request is obsolete');
  await until(async () => {
    await page.keyboard.type('kay');
    return obsolete.isVisible();
  });
  await request.getByRole('heading', { name: '31.00 EUR' }).waitFor();
  assert.equal(await page.locator('.vote-form').count(), 0, 'an obsolete request can be confirmed');
  await button(page, 'Review new request').click();
  await request.getByRole('row', { name: 'Amount 31.00 EUR 62.00 EUR' }).waitFor();
  await until(() => bank.payments.length > 0);
  assert.deepEqual(describe(bank.payments.splice(0)), ['Hugo 3200']);
  await page.close();
}

async function lostRace({ submit, asColleague, open, tokens, checkPage }) {
  const ids = await Promise.all(
    refunds(8, 5000).map(({ to, amountMinor }) =>
      submit('Refund an order', [pay('refund', to, amountMinor)]),
    ),
  );
  const page = await open(tokens.approver, '/approvals', { viewport: { width: 1280, height: 720 } });
  const rows = page.getByRole('list', { name: 'Requests' }).getByRole('listitem');
  await rows.nth(9).waitFor();
  const { y, height } = await rows.nth(9).boundingBox();
  assert(y + height <= 720, 'ten requests need more than one screen');
  const request = await openRequest(page, ids[0]);
  await checkPage('approver-inbox', page);

  // The colleague's vote arrives while this one is in flight.
  await page.route('**/approve', async (route) => {
    await asColleague('reject', { executionId: ids[0], stepId: 'refund', reason: 'Refunded last week' });
    await route.continue();
  });
  await button(request, 'Approve').click();
  await button(request, 'Confirm approval').click();
  await request.getByText('Your vote was not recorded.').waitFor();
  for (const isReloaded of [false, true]) {
    if (isReloaded) await page.reload();
    await request.getByRole('heading', { name: '50.00 EUR' }).waitFor();
    await request.getByRole('status').getByText('Rejected by maria').waitFor();
    await request.getByRole('status').getByText('Refunded last week').waitFor();
    assert.equal(await button(page, 'Approve').count(), 0, 'another request replaced the decided one');
  }
  await page.close();
}

async function correctionInGerman({ submit, pending, call, open, tokens, checkPage }) {
  const id = await submit('Refund a sofa', [pay('sofa', 'Mia', 195_000)]);
  const page = await open(tokens.approver, '/approvals', { ...ON_PHONE, locale: 'de-DE' });
  await requestRow(page, id).getByText('1.950,00 EUR').tap();
  await page.getByRole('list', { name: 'Requests' }).waitFor({ state: 'hidden' });
  await button(page, 'Correct inputs…').tap();
  const amount = page.getByLabel('Amount', { exact: true });
  assert.equal(await amount.inputValue(), '1950,00');
  await page.getByLabel('Reason for the correction').fill('Billed in yen');
  await amount.fill('1.500');
  await button(page, 'Submit changes').tap();
  await page.getByText('Ambiguous amount "1.500"').waitFor();
  await amount.fill('1500');
  await page.getByLabel('Currency', { exact: true }).selectOption('JPY');
  await button(page, 'Submit changes').tap();
  await page.getByText('The call is now:').getByText('1.500 JPY').waitFor();
  await until(async () => (await pending(id, true))[0]?.amountText === '1500 JPY');
  await page.goBack();
  await requestRow(page, id).first().getByText('Corrected by approver').waitFor();
  await requestRow(page, id).last().getByText('For another approver').waitFor();
  const { total } = await call(tokens.approver, 'approval.list');
  await page.getByRole('link', { name: `Inbox ${total - 1} awaiting your approval` }).waitFor();

  // An administrator sees what is waiting, and why she has no vote.
  const admin = await open(tokens.admin, '/approvals');
  await (await openRequest(admin, id)).getByText('you are not an approver').waitFor();
  await checkPage('inbox-without-vote', admin);
  await admin.close();
  await page.close();
}

async function changingExecution({ submit, pending, asColleague, open, tokens }) {
  const steps = [pay('a', 'Jon', 4100), pay('b', 'Kim', 4200), pay('c', 'Lea', 4300)];
  const executionId = await submit('Refund three customers', steps, 3);
  const page = await open(tokens.approver, `/executions/${executionId}`);
  await button(page, 'Approve').click();
  await button(page, 'Confirm approval').click();
  await page.getByRole('region', { name: 'Step b' }).locator('h2:focus').waitFor();
  await button(page, 'Approve').click();
  await asColleague('correct', {
    executionId,
    stepId: 'b',
    reason: 'Typo',
    inputs: pay('', 'Kai', 4200).with,
  });
  await button(page, 'Review new request').click();
  await button(page, 'Approve').hover();
  const { blockId, planHash, inputsDigest } = (await pending(executionId)).find(
    ({ stepId }) => stepId === 'b',
  ).approval;
  await asColleague('approve', { executionId, stepId: 'b', blockId, planHash, inputsDigest }, 'omar');
  await page.getByText('This call is no longer waiting').waitFor();
  assert.equal(await button(page, 'Approve').count(), 0, 'the next step replaced the decided one');
}

await story({
  async setUp(plane) {
    const add = (name) => JSON.parse(plane.cli('--json', 'user', 'add', name, '--role', 'approver')).token;
    return { colleagues: { maria: add('maria'), omar: add('omar') }, bank: await installBank(plane) };
  },
  async play(plane) {
    const { base, call, tokens, colleagues } = plane;
    const headers = { Authorization: `Bearer ${tokens.submitter}` };
    const { workspace: workspaceId } = await (await fetch(`${base}/v1/me`, { headers })).json();
    const pending = async (executionId, all = false) =>
      (await call(tokens.approver, 'approval.list', { executionId, all })).items;
    const submit = async (text, steps, approvals = 1) => {
      const { executionId } = await call(tokens.submitter, 'intent.submit', {
        workspaceId,
        text,
        draft: { steps },
      });
      await until(async () => (await pending(executionId)).length === approvals);
      return executionId;
    };
    const asColleague = (verb, input, name = 'maria') => call(colleagues[name], `execution.${verb}`, input);
    for (const part of [
      batchOnPhone,
      mixedBatch,
      listOnPhone,
      changingInbox,
      lostRace,
      correctionInGerman,
      changingExecution,
    ]) {
      await part({ ...plane, submit, pending, asColleague });
    }
  },
});

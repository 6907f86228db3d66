// An operator stops a misbehaving agent, resolves an unknown outcome and lifts the hold.

import assert from 'node:assert/strict';
import { installBank, pay } from '../bank.mjs';
import { DESK } from '../browser.mjs';
import { story } from '../story.mjs';

const REASON = 'The agent refunds <b>every</b> order twice';
const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const banner = (page) => page.getByRole('list', { name: 'Active holds' });
const verdict = (page, text) => page.locator('.verdict-outcome').filter({ hasText: text }).waitFor();

async function checkHeader(page) {
  const pages = page.getByRole('navigation', { name: 'Pages' });
  for (const width of [390, 800, 1024, 1280, 1440]) {
    await page.setViewportSize({ ...DESK, width });
    await page.waitForFunction(() => {
      const controls = [...document.querySelectorAll('.top :is(a, button, summary)')];
      return controls
        .filter((one) => one.checkVisibility())
        .every((one) => {
          const { left, right, top, height } = one.getBoundingClientRect();
          return [left + 2, right - 2].every((x) =>
            one.contains(document.elementFromPoint(x, top + height / 2)),
          );
        });
    });
    assert.equal(await pages.locator('a').count(), 6);
    await pages.getByRole('link', { name: 'Settings' }).click();
    await page.getByRole('link', { name: 'Health' }).click();
  }
}

await story({
  async setUp(plane) {
    const { token } = JSON.parse(
      plane.cli('--json', 'user', 'add', 'olga', '--role', 'operator', '--role', 'user-admin'),
    );
    return { olga: token, bank: await installBank(plane) };
  },

  async play({ base, tokens, call, open, checkPage, olga, bank }) {
    const paid = () => bank.payments.map(({ to }) => to);
    async function refund(requester, to, batch) {
      const intent = {
        workspaceId: 'demo',
        text: `Refund ${to}`,
        draft: { steps: [{ ...pay('pay', to, 2450), ...batch }] },
        waitMs: 15_000,
      };
      return (await call(tokens[requester], 'intent.submit', intent)).executionId;
    }
    async function approve(executionId) {
      const { execution } = await call(tokens.approver, 'execution.get', { executionId });
      const { planHash, inputsDigest, blockId } = execution.steps[0].approval;
      await call(tokens.approver, 'execution.approve', {
        executionId,
        stepId: 'pay',
        planHash,
        inputsDigest,
        blockId,
      });
    }
    const lost = await refund('desktop-agent', 'Ann');
    const wanted = await refund('desktop-agent', 'Bela');
    const unwanted = await refund('desktop-agent', 'Mallory');
    await refund('desktop-agent', 'Undecided');
    const unrelated = await refund('submitter', 'Chen');
    bank.loseNextResponse();
    await approve(lost);
    const approver = await open(tokens.approver, '/approvals');
    await approver.getByRole('link', { name: 'Undecided' }).click();
    const page = await open(olga, `/executions/${lost}`);
    const dialog = page.getByRole('dialog');
    await button(page, 'Resolve…').waitFor();

    // An unknown payment leads with its sum and with the action that cannot pay twice.
    await page.getByRole('heading', { level: 1, name: '24.50 EUR' }).waitFor();
    await button(page.locator('.verdict'), 'Resolve…').waitFor();
    assert.deepEqual(await page.locator('.verdict button').allTextContents(), ['Resolve…', 'Retry']);
    assert.equal((await page.locator('main').innerText()).match(/unknown|may already/gi).length, 1);
    await checkPage('execution-unknown', page);

    // The stop needs no further code, and a misspelled name is caught.
    await page.route('**/assets/**', (route) => route.abort());
    await button(page, 'Emergency stop').click();
    await dialog.getByLabel('One set of tools').check();
    await button(dialog, 'acme.bank').waitFor();
    await dialog.getByLabel('One requester').check();
    await dialog.getByLabel('Requester ID').fill('desktop-agnet');
    await dialog.getByText('No known requester').waitFor();
    assert(await button(dialog, 'Stop this requester').isDisabled());
    await button(dialog, 'desktop-agent').click();
    await dialog.getByLabel('Reason').fill(REASON);
    await checkPage('emergency-stop', page);
    await button(dialog, 'Stop this requester').click();
    await banner(page).getByText(REASON).waitFor();
    await page.unroute('**/assets/**');

    await banner(approver).getByText(REASON).waitFor();
    const holdNotice = approver.getByRole('article', { name: 'Undecided' }).getByText('This call is on hold');
    await holdNotice.waitFor();
    assert.equal(await approver.getByRole('button', { name: /Lift hold|Emergency stop/ }).count(), 0);
    await checkPage('hold-banner', page);
    await checkHeader(page);

    // The agent's approved payments wait, while another requester's payment is made.
    for (const [id, state] of [
      [unrelated, /^Done/],
      [wanted, /hold by olga/],
      [unwanted, /hold by olga/],
    ]) {
      await approve(id);
      await page.goto(`${base}/executions/${id}`);
      await verdict(page, state);
    }
    assert.deepEqual(paid(), ['Ann', 'Chen']);
    await button(page, 'Cancel').click();
    await dialog.getByText('Mallory').waitFor();
    await button(dialog, 'Cancel request').click();
    await verdict(page, /cancelled/i);

    await page.goto(`${base}/executions/${lost}`);
    await button(page, 'Retry').click();
    await button(dialog, 'Retry request').click();
    await dialog.getByLabel('its effect may happen twice').waitFor();
    assert(await button(dialog, 'Retry request').isDisabled());
    await button(dialog, 'Back').click();

    await button(page, 'Resolve…').click();
    await dialog.getByLabel('It happened').check();
    await dialog.getByLabel('Enter what the tool returned').check();
    await dialog.getByLabel('status', { exact: true }).fill('200');
    await dialog.getByLabel('How you verified the outcome').fill('The bank statement lists it');
    await button(dialog, 'Record outcome').click();
    await dialog.getByText('Enter a value.').waitFor();
    await checkPage('resolve-output', page);
    await dialog.getByLabel('paymentId').fill(bank.payments[0].paymentId);
    await button(dialog, 'Record outcome').click();
    await verdict(page, /resolved by olga/);

    await button(page, 'Lift hold…').click();
    await dialog.getByRole('link', { name: 'Review held requests' }).click();
    await page.getByRole('row', { name: 'Refund Bela' }).waitFor();
    assert.equal(await page.getByText('Refund Chen').count(), 0);
    await button(page, 'Lift hold…').click();
    await button(dialog, 'Lift hold').click();
    await banner(approver).waitFor({ state: 'detached' });
    await holdNotice.waitFor({ state: 'detached' });
    for (const id of [lost, wanted]) {
      await page.goto(`${base}/executions/${id}`);
      await verdict(page, /^Done/);
    }
    assert.deepEqual(paid(), ['Ann', 'Chen', 'Bela']);
    const { values } = await call(olga, 'execution.get', { executionId: lost, includePayloads: true });
    assert.deepEqual(values[0].output, { status: 200, body: { paymentId: 'P-1001' } });

    // Resolving one item of a batch must not resend another, which may have been paid separately.
    const batch = await refund('desktop-agent', 'three customers', {
      ...pay('pay', { $item: '' }, 2450),
      forEach: ['Dara', 'Emil', 'Finn'],
      maxItems: 3,
      maxFailures: 3,
    });
    bank.lockedAccounts.add('Dara').add('Finn');
    bank.loseNextResponse();
    await approve(batch);
    await page.goto(`${base}/executions/${batch}?step=pay-1`);
    await button(page, 'Retry').waitFor();
    bank.lockedAccounts.clear();
    await button(page, 'Resolve…').click();
    await dialog.getByText(/Continuing can also retry .*Dara/).waitFor();
    await dialog.getByLabel('It happened').check();
    await dialog.getByLabel('How you verified the outcome').fill('The bank statement lists it');
    await checkPage('resolve-item', page);
    await button(dialog, 'Record outcome').click();
    await dialog.waitFor({ state: 'detached' });
    await page.goto(`${base}/executions/${batch}?step=pay-0`);
    await button(page, 'Retry from this call…').click();
    await dialog.getByLabel('Drop this item permanently').check();
    await dialog.getByLabel(/Also retry .*Finn/).waitFor();
    assert(await dialog.locator('[type=submit]').isDisabled());
    await dialog.getByLabel(/^Drop .*Finn/).check();
    await dialog.locator('[type=submit]').click();
    await page.getByRole('list', { name: 'Calls' }).getByText(/^Done/).waitFor();
    assert.deepEqual(paid().slice(3), ['Emil']);

    // Recording that a call did not happen sends it again only if the operator chooses that.
    for (const [name, choice, confirm, outcome] of [
      ['Gus', 'leave it', 'Record outcome', '.verdict-failed'],
      ['Hana', 'send it again', 'Send again', '.verdict-done'],
    ]) {
      const id = await refund('desktop-agent', name);
      bank.loseNextResponse();
      await approve(id);
      await page.goto(`${base}/executions/${id}`);
      await button(page, 'Resolve…').click();
      await dialog.getByLabel(`It did not happen: ${choice}`).check();
      await dialog.getByLabel('How you verified the outcome').fill('The bank has returned it');
      await button(dialog, confirm).click();
      await page.locator(outcome).waitFor();
    }
    assert.deepEqual(paid().slice(4), ['Gus', 'Hana', 'Hana']);
  },
});

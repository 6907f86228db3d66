// Users submit, correct, signal, retry and schedule work with generated forms.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { installBank, PAY, pay } from '../bank.mjs';
import { getInSession } from '../browser.mjs';
import { story } from '../story.mjs';

const INVOICE = JSON.parse(
  readFileSync(new URL('../../test/pydantic-invoice.json', import.meta.url), 'utf8'),
);
const button = (page, name) => page.getByRole('button', { name, exact: true });
const field = (page, name) => page.getByLabel(name, { exact: true });
const verdict = (page, text) => page.locator('.verdict-outcome').filter({ hasText: text }).waitFor();

async function preview(page, text) {
  await button(page, 'Preview request').click();
  await page.getByText(text).first().waitFor();
}

async function submit(page) {
  await button(page, 'Submit request').click();
  await page.waitForURL(/executions\/[\da-f-]{36}/);
  return page.url().split('/').at(-1);
}

async function fillPayment(page, to, amount) {
  await field(page, 'Payee').fill(to);
  await field(page, 'Amount').fill(amount);
  await field(page, 'Currency').selectOption('EUR');
}

await story({
  async setUp(plane) {
    const { token } = JSON.parse(
      plane.cli('--json', 'user', 'add', 'olga', '--role', 'operator', '--role', 'approver'),
    );
    const bank = await installBank(plane, ({ actions, playbooks }) => {
      actions.invoice = { input: INVOICE, output: {}, effect: 'irreversible', risk: 'medium' };
      playbooks.refund = {
        phrases: ['goodwill refund'],
        params: { type: 'object', properties: { to: { type: 'string', default: 'Dora' } } },
        draft: { steps: [pay('pay', { $param: '/to' }, 500)] },
      };
    });
    return { olga: token, bank };
  },

  async play({ base, tokens, call, open, checkPage, olga, bank }) {
    const page = await open(tokens.submitter, `/executions/new?action=${PAY}`, {
      timezoneId: 'Europe/Berlin',
    });
    const paid = () => bank.payments.map(({ to, amountMinor }) => `${to} ${amountMinor}`);
    async function approve(executionId) {
      await page.goto(`${base}/executions/${executionId}`);
      await page.locator('.panel-vote').waitFor();
      const { execution } = await call(olga, 'execution.get', { executionId });
      const {
        id: stepId,
        approval: { planHash, inputsDigest, blockId },
      } = execution.steps.find((step) => step.approval);
      await call(tokens.approver, 'execution.approve', {
        executionId,
        stepId,
        planHash,
        inputsDigest,
        blockId,
      });
    }
    /** Returns the response as text, because `JSON.parse` would round the numbers. */
    const payloads = async (id) =>
      (await getInSession(page.context(), `${base}/v1/executions/${id}?includePayloads=true`)).text();

    // An edit invalidates the preview, and a lost response creates no second execution.
    await fillPayment(page, 'Ann', '2,450');
    await preview(page, 'Ambiguous amount');
    await field(page, 'Amount').fill('24');
    await preview(page, 'Requires approval');
    await checkPage('new-execution', page);
    await page.route('**/v1/intent.submit', (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await button(page, 'Submit request').click();
    await page.getByText('The submission was not confirmed').waitFor();
    await field(page, 'Amount').fill('24,01');
    await page.getByText('The request has changed').waitFor();
    assert(await button(page, 'Submit request').isDisabled());
    await preview(page, 'Requires approval');
    await button(page, 'Submit request').click();
    await page.getByText('Your earlier submission was accepted').waitFor();
    await field(page, 'Amount').fill('24');
    await preview(page, 'Requires approval');
    await approve(await submit(page));
    await verdict(page, /^Done/);
    assert.equal((await call(olga, 'execution.list', { mode: 'autonomous' })).total, 1);
    assert.deepEqual(paid(), ['Ann 2400']);

    // A correction preserves every untouched value: digits, secrets, long strings and `$` fields.
    const note = `${'A long line\n'.repeat(600)}End`;
    await page.goto(`${base}/executions/new?action=acme.bank/invoice`);
    await field(page, 'Customer Id').fill('9007199254740993');
    await field(page, 'Due').fill('2030-01-31T09:00:00');
    await field(page, 'Sku').fill('removed');
    await button(page, 'Add item to Lines').click();
    await button(page, 'Remove Lines 1').click();
    await field(page, 'Sku').fill('lamp');
    await field(page, 'Price value').fill('19.99');
    await field(page, 'Type of Method').selectOption('Transfer');
    await field(page, 'Iban').fill('DE02');
    await field(page, 'Note').fill(note);
    await field(page, 'Labels (JSON)').fill('{"password": "plum-walrus", "$type": "sale"}');
    await preview(page, 'date and time with its zone');
    await field(page, 'Due').fill('2030-01-31T09:00:00Z');
    await page.getByText('10:00 UTC+1').waitFor();
    await preview(page, 'Requires approval');
    const invoice = await submit(page);
    const operator = await open(olga, `/executions/${invoice}`);
    await button(operator, 'Reveal and correct inputs…').click();
    const before = JSON.parse(await payloads(invoice)).values[0].inputs;
    await field(operator, 'Priority').selectOption('high');
    await field(operator, 'Reason for the correction').fill('Urgent');
    await field(operator, 'Labels (JSON)').fill('{"count": 1}');
    await button(operator, 'Submit changes').click();
    await operator.locator('.form-field').getByText('/labels/count').waitFor();
    await checkPage('correct-inputs', operator);
    await button(operator, 'Back').click();
    await button(operator, 'Reveal and correct inputs…').click();
    await field(operator, 'Priority').selectOption('high');
    await button(operator, 'Edit as JSON').click();
    await button(operator, 'Edit as form').click();
    await field(operator, 'Reason for the correction').fill('Urgent');
    await button(operator, 'Submit changes').click();
    await page.getByText('Inputs changed').first().waitFor();
    const after = await payloads(invoice);
    assert.match(after, /"customer_id":9007199254740993\b/);
    assert.deepEqual(JSON.parse(after).values[0].inputs, {
      ...before,
      priority: 'high',
      note,
      lines: [{ sku: 'lamp', price: 19.99 }],
      labels: { password: 'plum-walrus', $type: 'sale' },
    });

    await page.goto(`${base}/executions/new`);
    await page.getByRole('radio', { name: 'Playbook' }).check();
    await field(page, 'Playbook name').fill('refnud');
    await preview(page, 'no installed skill has the playbook');
    await field(page, 'Playbook name').fill('acme.bank/refund');
    await page.getByRole('textbox', { name: /^to\b/i }).fill('Emil');
    await preview(page, 'Requires approval');
    await page.getByRole('radio', { name: 'Text' }).check();
    await page.getByRole('textbox', { name: 'Request' }).fill('Send a goodwill refund');
    await preview(page, 'Requires approval');

    // A draft waits for a signal, pays and fails. Repeating its payment requires confirmation.
    const steps = [
      { id: 'parcel', uses: 'core.signal/wait', with: { name: 'returned' } },
      pay('pay', { $from: '/steps/parcel/output/data/sender' }, 700),
      { id: 'book', uses: 'core.fail/fail', with: { message: 'The ledger is closed' }, needs: ['pay'] },
    ];
    await page.getByRole('radio', { name: 'Draft' }).check();
    await field(page, 'Draft (JSON)').fill(JSON.stringify({ steps }));
    await preview(page, 'Requires approval');
    const parcel = await submit(page);
    await page.goto(`${base}/executions/${parcel}?step=parcel`);
    await button(page, 'Send signal…').click();
    await field(page, 'Data (JSON)').fill('{"sender": "Bela"}');
    await button(page, 'Send signal').click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await approve(parcel);
    await operator.goto(`${base}/executions/${parcel}?step=pay`);
    await button(operator, 'Retry from this call…').click();
    await button(operator, 'Change inputs').click();
    await field(operator, 'Amount').fill('0.50');
    assert(await button(operator, 'Retry request').isDisabled());
    await operator.getByLabel('its effect will happen again').check();
    await button(operator, 'Retry request').click();
    await operator.getByRole('dialog').waitFor({ state: 'detached' });
    await approve(parcel);
    await verdict(page, /failed/i);
    assert.deepEqual(paid(), ['Ann 2400', 'Bela 700', 'Bela 50']);

    await page.goto(`${base}/schedules`);
    await page.getByRole('link', { name: 'New schedule' }).click();
    await field(page, 'Schedule name').fill('rent');
    await field(page, 'Cron expression').fill('0 25 1 * *');
    await page.getByLabel('Time zone').selectOption('Asia/Tokyo');
    await page.getByLabel('Tool to call').selectOption(PAY);
    await fillPayment(page, 'Landlord', '90');
    await preview(page, 'Requires approval');
    await button(page, 'Create schedule').click();
    await page.locator('.field').getByText('is not a valid hour').waitFor();
    await checkPage('new-schedule', page);
    await field(page, 'Cron expression').fill('0 9 1 * *');
    await button(page, 'Create schedule').click();
    await page.getByText('in Asia/Tokyo').and(page.locator('.facts span')).waitFor();
    const { items } = await call(olga, 'schedule.list');
    assert.match(items[0].next[0], /-01T00:00:00/);
  },
});

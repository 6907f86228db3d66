// End-to-end steps that check how a payment is displayed to approvers.

import assert from 'node:assert/strict';

/** `action` is an installed action that moves money. It needs no worker, because no payment is approved. */
export function paymentSteps({ page, base, run, action, submit, checkPage, signInAtProvider }) {
  const text = `Refund two customers ${run}`;
  const pay = (id, to, amountMinor, currency) => ({ id, uses: action, with: { to, amountMinor, currency } });
  const card = (step) =>
    page.getByRole('article').filter({ has: page.locator(`h2 a[href="/executions/${id}?step=${step}"]`) });
  const approve = (scope) => scope.getByRole('button', { name: 'Approve', exact: true });
  let id;

  const steps = {
    async 'see an amount in HUF and a comment before voting'() {
      id = await submit(
        text,
        [pay('first', 'Bela', 1_250_000, 'HUF'), pay('second', 'Ann', 2450, 'EUR')],
        {},
      );
      await page.goto(`${base}/approvals?execution=${id}`);
      await card('first').getByText('12500.00 HUF', { exact: true }).waitFor();
      await card('first').getByRole('textbox', { name: 'Comment' }).fill('Was there a chargeback?');
      await card('first').getByRole('button', { name: 'Add comment' }).click();
      await card('second').getByText('Was there a chargeback?').waitFor();
      await page.getByLabel('Select all').check();
      await page.getByRole('button', { name: 'Approve…' }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByText(/^Total:.*12500\.00 HUF/).waitFor();
      await dialog.getByText('Was there a chargeback?').first().waitFor();
      await checkPage('approvals-bulk');
      await dialog.getByRole('button', { name: 'Back' }).click();
    },

    async 'correct inputs, and be excluded from approving them'() {
      await page.goto(`${base}/executions/${id}?step=second`);
      await page.getByRole('button', { name: 'Correct inputs…' }).click();
      await page.getByRole('dialog').getByLabel(/^to\b/i).fill('Zachary');
      await page
        .getByRole('dialog')
        .getByLabel(/^amount ?minor/i)
        .fill('245000');
      await page.getByLabel('Reason for the correction').fill('Wrong customer');
      await page.getByRole('button', { name: 'Submit changes' }).click();
      const panel = page.getByRole('region', { name: 'Step second' });
      await panel.getByText('You cannot approve this step').waitFor();
      await panel.getByText('2450.00 EUR').first().waitFor();
      await panel.getByRole('button', { name: 'Reject' }).waitFor();
      assert.equal(await approve(page).count(), 0, 'the corrector is offered Approve');
      await checkPage('execution-corrected');
      await page.goto(`${base}/approvals?execution=${id}&all=1`);
      await card('second').getByRole('row', { name: '/to Ann Zachary' }).waitFor();
      await checkPage('approvals-corrected');
    },

    async 'follow a link to a step, before and after its decision'() {
      const path = `/executions/${id}?step=second`;
      const { methods } = await (await page.request.get(`${base}/session`)).json();
      if (methods.includes('oidc')) {
        const maria = await signInAtProvider(path);
        await approve(maria.getByRole('region', { name: 'Step second' })).waitFor();
        await maria.context().close();
      }
      await page.goto(`${base}/executions/${id}?step=missing`);
      await page.getByText('This execution has no step missing').waitFor();
      assert.equal(await approve(page).count(), 0, 'another step is offered for approval');
      await page.goto(`${base}${path}`);
      await page.getByRole('button', { name: 'Reject' }).click();
      await page.getByLabel('Reason').fill('Already refunded');
      await page.getByRole('button', { name: 'Reject and stop run' }).click();
      await page.getByText('Step second is no longer waiting for approval').waitFor();
    },
  };
  return action ? steps : { 'review payments': () => 'no action that moves money' };
}

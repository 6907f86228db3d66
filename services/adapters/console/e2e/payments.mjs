// End-to-end steps that check how a payment is displayed to approvers.

import assert from 'node:assert/strict';
import { requestRow } from './controls.mjs';

/** `action` is an installed action that moves money. It needs no worker, because no payment is approved. */
export function paymentSteps({ page, base, run, action, submit, checkPage, signInAtProvider }) {
  const text = `Refund two customers ${run}`;
  const pay = (id, to, amountMinor, currency) => ({ id, uses: action, with: { to, amountMinor, currency } });
  const request = page.getByRole('article');
  const open = (currency) => requestRow(page, id).getByRole('link', { name: currency }).click();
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
      await open('HUF');
      await request.getByRole('heading', { name: '12,500.00 HUF' }).waitFor();
      await request.getByRole('textbox', { name: 'Comment' }).fill('Was there a chargeback?');
      await request.getByRole('button', { name: 'Add comment' }).click();
      await open('EUR');
      await request.getByText('Was there a chargeback?').waitFor();
      await page.getByLabel('Select all').check();
      await page.getByRole('button', { name: 'Approve…' }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByText(/^Total:.*12,500\.00 HUF/).waitFor();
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
        .getByLabel(/^amount$/i)
        .fill('2450');
      await page.getByLabel('Reason for the correction').fill('Wrong customer');
      await page.getByRole('button', { name: 'Submit changes' }).click();
      const panel = page.getByRole('region', { name: 'Step second' });
      await panel.getByText('You cannot approve this call').waitFor();
      await panel.getByText('2,450.00 EUR').first().waitFor();
      await panel.getByRole('button', { name: 'Reject' }).waitFor();
      assert.equal(await approve(page).count(), 0, 'the corrector is offered Approve');
      await checkPage('execution-corrected');
      await page.goto(`${base}/approvals?execution=${id}&all=1`);
      await open('EUR');
      await request.getByRole('row', { name: 'To Ann Zachary' }).waitFor();
      await request.getByRole('row', { name: 'Amount 24.50 EUR 2,450.00 EUR' }).waitFor();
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
      await page.getByText('This request has no step missing').waitFor();
      assert.equal(await approve(page).count(), 0, 'another step is offered for approval');
      await page.goto(`${base}${path}`);
      await page.getByRole('button', { name: 'Reject' }).click();
      await page.getByLabel('Reason').fill('Already refunded');
      await page.getByRole('button', { name: 'Reject and stop request' }).click();
      await page.getByText('This call is no longer waiting for approval').waitFor();
    },
  };
  return action ? steps : { 'review payments': () => 'no action that moves money' };
}

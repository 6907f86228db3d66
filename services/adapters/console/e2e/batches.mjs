// End-to-end steps that check the approval of a batch.

import assert from 'node:assert/strict';

export function batchSteps({ page, base, run, submit, checkPage }) {
  return {
    async 'review a batch, drop an item and approve the rest'() {
      const forEach = Array.from({ length: 101 }, (_, index) => ({
        name: `Guest ${index} ${'very '.repeat(20)}welcome`,
      }));
      const id = await submit(`Greet all guests ${run}`, [
        {
          id: 'greet',
          uses: 'core.echo/echo',
          forEach,
          maxItems: 200,
          with: { message: { $item: '/name' } },
        },
      ]);
      const button = (name) => page.getByRole('button', { name, exact: true });
      await page.goto(`${base}/approvals?execution=${id}`);
      await page.getByText('One vote covers 101 items').waitFor();
      assert.equal(await button('Correct inputs…').count(), 0, 'a correction of the list is offered');
      await checkPage('approvals-batch');

      await page.goto(`${base}/executions/${id}`);
      await page.getByLabel('Find an item').fill('row 101');
      await page.getByText('Guest 100').waitFor();
      await button('Reject Row 101').click();
      await page.getByLabel('Reason').fill('Not invited');
      await button('Reject item').click();
      await page.getByText('One vote covers 100 items').waitFor();
      await button('Approve').click();
      await button('Approve 100 items').click();
      await page.locator('.verdict-done').waitFor();
      await page.getByRole('link', { name: 'History' }).click();
      await page.getByText('dropped the item').first().waitFor();
      const rows = page.locator('.map li');
      await rows.getByText('101 items: 100 completed, 1 dropped').waitFor();
      assert.equal(await rows.count(), 1, 'the items have their own rows');
      await page.goto(`${base}/executions/${id}?step=greet`);
      await page.getByRole('list', { name: 'Items' }).getByRole('link').first().click();
      await page.getByRole('region', { name: 'Step greet-0' }).getByText('Part of the batch').waitFor();
    },
  };
}

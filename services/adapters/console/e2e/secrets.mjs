// End-to-end steps that check masked secrets.

import assert from 'node:assert/strict';

export function secretSteps({ page, base, run, submit, checkPage }) {
  return {
    async 'reveal a masked input, hide it and approve'() {
      const id = await submit(`Set the password plum-walrus ${run}`, [
        { id: 'set', uses: 'core.echo/echo', with: { user: 'guest', password: 'plum-walrus' } },
      ]);
      const button = (name) => page.getByRole('button', { name, exact: true });
      const assertHidden = async () =>
        assert.ok(!(await page.content()).includes('walrus'), 'the secret is in the page');
      await page.goto(`${base}/approvals?execution=${id}`);
      await button('Reveal secrets').waitFor();
      await assertHidden();
      await checkPage('approvals-masked');

      await page.goto(`${base}/executions/${id}`);
      await button('Reveal secrets').click();
      await page.getByText('plum-walrus').waitFor();
      await checkPage('execution-revealed');
      await button('Hide secrets').click();
      await button('Reveal secrets').waitFor();
      await button('Approve').click();
      await button('Confirm approval').click();
      await page.locator('.verdict-done').waitFor();
      await assertHidden();
      await page.getByRole('link', { name: 'History' }).click();
      await page.getByRole('slider').waitFor();
      await assertHidden();
    },
  };
}

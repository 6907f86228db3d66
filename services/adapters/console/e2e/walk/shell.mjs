// The steps of the walk in `../console.mjs` that test sessions, schedules and the connection.

import assert from 'node:assert/strict';
import { getInSession } from '../browser.mjs';

export function shellSteps(walk) {
  const { page, context, base, run, options, state, checkPage, heading, goTo, openInNewContext, GREETING } =
    walk;

  return {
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
      }
      await heading('Inbox').waitFor();
      assert(!page.url().includes('code='), 'the sign-in code remains in the URL');
      await goTo('Activity');
      state.workspace = (await (await getInSession(context, `${base}/v1/me`)).json()).workspace;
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

    async 'use the command menu'() {
      const search = page.getByRole('combobox', { name: 'Search pages, actions and calls' });
      await page.keyboard.press('Control+k');
      await page.keyboard.type('sched');
      await page.keyboard.press('Enter');
      await heading('Schedules').waitFor();
      await page.keyboard.press('Control+k');
      await search.fill('emergency');
      assert.equal(
        await page.getByRole('option', { name: 'Emergency stop' }).count(),
        0,
        'a grant is ignored',
      );
      await search.fill(`first guest ${run}`);
      await page.getByRole('option').nth(1).waitFor();
      await checkPage('command-menu');
      await page.keyboard.press('ArrowDown');
      await page.keyboard.press('Enter');
      await page.waitForURL(`**/executions/${state.firstExecution}`);
    },

    async 'reconnect after losing the connection'() {
      await goTo('Activity');
      await page.getByRole('table').waitFor();
      await context.setOffline(true);
      await goTo('Inbox');
      const banner = page.locator('.banner');
      await banner.getByText('is unreachable').waitFor();
      if (options.out) await page.screenshot({ path: `${options.out}/disconnected.png` });
      await context.setOffline(false);
      await banner.waitFor({ state: 'hidden' });
      await page.getByRole('article').or(page.getByText('No pending approvals')).first().waitFor();
    },

    async 'sign out'() {
      await page.locator('.who summary').click();
      await page.getByRole('button', { name: 'Sign out' }).click();
      await page.waitForURL('**/sign-in');
      assert.equal((await getInSession(context, `${base}/v1/me`)).status(), 401);
    },
  };
}

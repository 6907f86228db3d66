// The steps of the walk in `../console.mjs` that test executions, incidents and the event log.

import assert from 'node:assert/strict';
import { getInSession } from '../browser.mjs';

export function activitySteps(walk) {
  const { page, context, base, run, options, state, submit, checkPage, heading, goTo, openInNewContext } =
    walk;
  const sentence = page.locator('.verdict');
  const executions = () => page.getByRole('table', { name: 'Calls' });

  return {
    async 'watch an execution go live'() {
      await page.getByRole('table').or(page.getByText('No calls yet')).first().waitFor();
      const first = page.getByRole('row').nth(1);
      const before = (await first.count()) ? await first.textContent() : undefined;
      const text = `Greet the first guest ${run}`;
      state.firstExecution = await submit(text);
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
      await row.getByText('Waiting for an approver').waitFor();
      await checkPage('executions');
      await row.getByRole('link').first().click();
      await heading(/and 1 more call$/).waitFor();
      await sentence.getByText('Waiting for an approver').waitFor();
      await checkPage('execution-waiting');
    },

    async 'slide through a trace'() {
      await page.goto(`${base}/executions/${state.firstExecution}`);
      await sentence.getByText(/^Done, approved by/).waitFor();
      const slider = page.getByRole('slider');
      assert.equal(await slider.count(), 0, 'the summary shows the timeline');
      await checkPage('execution-completed');
      await page.getByRole('link', { name: 'History' }).click();
      await slider.focus();
      await page.keyboard.press('Home');
      await page.waitForURL(/version=1\b/);
      const event = page.locator('.player p');
      await event.getByText('submitted the request').waitFor();
      for (let moves = 0; !(await event.textContent()).includes('Waiting for approval'); moves += 1) {
        assert(moves < 20, 'the slider never shows the first wait');
        await page.keyboard.press('ArrowRight');
      }
      await checkPage('execution-past');
      // The URL alone restores the same point in the history.
      await page.reload();
      await event.getByText('Waiting for approval').waitFor();
      assert.equal(
        await page.getByRole('button', { name: 'Approve', exact: true }).count(),
        0,
        'a past request takes votes',
      );
      await page.getByRole('button', { name: 'Show final state' }).click();
      await event.getByText('Done').waitFor();
    },

    async 'retry ten executions that match a filter'() {
      if (!options.operator) return 'no operator';
      const text = `Wait in vain ${run}`;
      const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
      const deadlineAt = new Date(Date.now() + 3000).toISOString();
      const ten = Array.from({ length: 10 }, (_, at) => submit(`${text}, ${at}`, steps, { deadlineAt }));
      await Promise.all(ten);
      const operator = await openInNewContext(
        `/executions?text=${encodeURIComponent(text)}`,
        options.operator,
      );
      await operator.getByRole('link', { name: /^Failed 10$/ }).click();
      await operator.getByText('10 of 10').waitFor();
      await operator.getByLabel('Select all loaded calls').check();
      await operator.getByRole('button', { name: 'Retry…' }).click();
      await operator.getByRole('heading', { name: 'Retry 10 requests?' }).waitFor();
      await operator.getByLabel('Reason').fill('Patience');
      await operator.getByRole('button', { name: 'Retry 10 requests' }).click();
      await operator.getByRole('heading', { name: '10 of 10 retried' }).waitFor();
      await operator.getByRole('button', { name: 'Done' }).click();
      await operator.context().close();
    },

    async 'cancel several calls'() {
      if (!options.operator) return 'no operator';
      const text = `Stop waiting ${run}`;
      const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
      await Promise.all([1, 2].map((at) => submit(`${text}, ${at}`, steps)));
      const operator = await openInNewContext(
        `/executions?text=${encodeURIComponent(text)}`,
        options.operator,
      );
      await operator.getByText('2 of 2').waitFor();
      await operator.getByLabel('Select all loaded calls').check();
      await operator.getByRole('button', { name: 'Cancel…' }).click();
      await operator.getByLabel('Reason').fill('Not needed');
      await operator.getByRole('button', { name: 'Cancel 2 requests' }).click();
      await operator.getByText('Completed without errors.').waitFor();
      await operator.context().close();
    },

    async 'resolve a step'() {
      if (!options.operator) return 'no operator';
      const steps = [{ id: 'wait', uses: 'core.wait/wait', with: { ms: 600_000 } }];
      const deadlineAt = new Date(Date.now() + 2000).toISOString();
      const id = await submit(`Wait for nobody ${run}`, steps, { deadlineAt });
      const operator = await openInNewContext(`/executions/${id}`, options.operator);
      await operator.getByRole('button', { name: 'Resolve…' }).click();
      const dialog = operator.getByRole('dialog');
      await dialog.getByLabel('It happened').check();
      await dialog.getByLabel('Enter what the tool returned').check();
      await dialog.getByRole('button', { name: 'Edit as JSON' }).click();
      await dialog.getByLabel('Output (JSON)').fill('{ "waitedMs": ');
      await dialog.getByLabel('How you verified the outcome').fill('I was there');
      const send = dialog.getByRole('button', { name: 'Record outcome' });
      await send.click();
      await dialog.getByText('This is not valid JSON').waitFor();
      await dialog.getByLabel('Output (JSON)').fill('{ "waitedMs": "long" }');
      await send.click();
      await dialog.locator('.form-problems').getByText('/waitedMs').waitFor();
      await checkPage('resolve', operator);
      await dialog.getByLabel('Output (JSON)').fill('{ "waitedMs": 7 }');
      await send.click();
      await operator
        .locator('.verdict')
        .getByText(/^Done.*resolved by/)
        .waitFor();
      await operator.context().close();
    },

    async 'share one connection between nine tabs'() {
      const tabs = [];
      for (let tab = 0; tab < 8; tab += 1) {
        const opened = await context.newPage();
        await opened.goto(`${base}/executions`);
        await opened.getByRole('table').waitFor();
        tabs.push(opened);
      }
      const text = `Greet the fourth guest ${run}`;
      await submit(text);
      // The first tab reads the feed for all tabs. Another tab resumes from its position.
      await tabs.shift().close();
      for (const tab of tabs) {
        await tab.getByRole('button', { name: / new$/ }).click();
        await tab.getByRole('row', { name: text }).waitFor();
        await tab.close();
      }
    },

    async 'see incidents, the log and health'() {
      await page.goto(`${base}/incidents`);
      await heading('Incidents').waitFor();
      await page
        .getByText(/^No .*incident/)
        .or(page.getByRole('list', { name: 'Incidents' }).getByRole('listitem'))
        .first()
        .waitFor();
      await checkPage('incidents');
      const { grants } = await (await getInSession(context, `${base}/v1/me`)).json();
      if (grants.includes('trace.read')) {
        await page.goto(`${base}/log`);
        await page.getByRole('listitem').filter({ hasText: 'intent.received' }).first().waitFor();
        await checkPage('log');
      }
      if (!options.operator) return 'no operator, so the health page was skipped';
      const operator = await openInNewContext('/health', options.operator);
      await operator.getByRole('heading', { name: 'projector' }).waitFor();
      const hold = { scope: `actor:guest-${run}`, reason: 'Submits every request twice' };
      const headers = { Authorization: `Bearer ${options.operator}`, 'Content-Type': 'application/json' };
      const placed = await fetch(`${base}/v1/hold.place`, {
        method: 'POST',
        headers,
        body: JSON.stringify(hold),
      });
      assert(placed.ok, await placed.text());
      await operator.getByText(hold.reason).waitFor();
      await checkPage('health', operator);
      await operator.getByRole('button', { name: 'Lift hold…' }).click();
      await operator.getByRole('dialog').getByRole('button', { name: 'Lift hold' }).click();
      await operator.getByText(hold.reason).waitFor({ state: 'detached' });
      await operator.context().close();
    },

    async 'search with the keyboard'() {
      await page.keyboard.press('g');
      await page.keyboard.press('e');
      await heading('Activity').waitFor();
      await page.keyboard.press('/');
      await page.keyboard.type(`second guest ${run}`);
      await page.waitForURL('**text=**');
      await page
        .getByRole('row', { name: `second guest ${run}` })
        .getByText('Rejected by')
        .waitFor();
      await page.waitForFunction(() => document.querySelectorAll('[role=row]').length === 2);
      await page.keyboard.press('Tab');
      await page.locator('main').focus();
      await page.keyboard.press('j');
      await page.keyboard.press('Enter');
      await sentence.getByText('Guests are greeted by people').waitFor();
    },

    async 'recover from a projector crash'() {
      if (!options.projector) return 'no process to kill';
      await goTo('Activity');
      await executions().waitFor();
      process.kill(Number(options.projector), 'SIGKILL');
      const text = `Greet the last guest ${run}`;
      await submit(text);
      const fresh = page.getByRole('button', { name: / new$/ });
      await fresh.click({ timeout: 60_000 });
      await page.getByRole('row', { name: text }).getByText('Waiting for an approver').waitFor();
      await page.locator('.banner').waitFor({ state: 'hidden' });
    },
  };
}

// The steps of the walk in `../console.mjs` that test voting.

import assert from 'node:assert/strict';
import { getInSession } from '../browser.mjs';
import { openRequest, requestRow } from '../controls.mjs';

export function approvalSteps(walk) {
  const { page, context, base, run, state, submit, checkPage, heading, goTo, signInAtProvider } = walk;

  return {
    async 'approve a step, once'() {
      await page.getByRole('button', { name: 'Approve', exact: true }).click();
      await page.getByLabel('Note').fill('A fine greeting');
      await page.getByRole('button', { name: 'Confirm approval' }).dblclick();
      await page.locator('.step-approval').getByText('Goodbye').first().waitFor();
      const trace = await getInSession(context, `${base}/v1/executions/${state.firstExecution}/trace`);
      const votes = (await trace.json()).entries.filter(({ event }) => event === 'execution.approved');
      assert.equal(votes.length, 1, 'a double click voted twice');
    },

    async 'reject a request, seen in two windows'() {
      const text = `Greet the second guest ${run}`;
      const id = await submit(text);
      await goTo('Inbox');
      await heading('Inbox').waitFor();
      const request = await openRequest(page, id);
      await request.locator('.input-view').getByText(`Good morning, ${run}`).waitFor();
      const other = await context.newPage();
      await other.goto(`${base}/approvals`);
      const elsewhere = await openRequest(other, id);
      await elsewhere.getByRole('button', { name: 'Approve' }).click();
      await checkPage('approvals');
      await request.getByRole('button', { name: 'Reject' }).click();
      await request.getByLabel('Reason').fill('Guests are greeted by people');
      await request.getByRole('button', { name: 'Reject and stop request' }).click();
      await request.getByText('You rejected this call.').waitFor();
      await elsewhere.getByRole('status').getByText('Guests are greeted by people').waitFor();
      await other.close();
    },

    async 'vote concurrently in two browsers'() {
      const { methods } = await (await context.request.get(`${base}/session`)).json();
      if (!methods.includes('oidc')) return 'no identity provider';
      const maria = await signInAtProvider('/approvals?all=1');
      const text = `Greet the third guest ${run}`;
      const id = await submit(text);
      const choose = async (one, choice, confirm) => {
        const request = await openRequest(one, id);
        await request.getByRole('button', { name: choice }).click();
        if (choice === 'Reject') await request.getByLabel('Reason').fill('Not this one');
        return request.getByRole('button', { name: confirm });
      };
      const approve = await choose(page, 'Approve', 'Confirm approval');
      const reject = await choose(maria, 'Reject', 'Reject and stop request');
      await Promise.all([approve.click(), reject.click()]);
      // The slower voter sees the outcome, and the vote buttons disappear for both.
      for (const one of [page, maria]) {
        await one
          .getByRole('article')
          .getByRole('button', { name: /^(Approve|Confirm approval|Reject)/ })
          .first()
          .waitFor({ state: 'detached' });
      }
      const trace = await (await getInSession(context, `${base}/v1/executions/${id}/trace`)).json();
      const votes = trace.entries.filter(
        ({ event, stepId }) => /^execution\.(approved|rejected)$/.test(event) && stepId === 'greet',
      );
      assert(votes.length === 1 || votes.at(-1).event === 'execution.rejected', JSON.stringify(votes));
      await maria.locator('.who summary').click();
      await maria.getByRole('button', { name: 'Sign out' }).click();
      await maria.getByRole('link', { name: 'Sign in with your organization' }).waitFor();
      assert.equal((await getInSession(maria.context(), `${base}/v1/me`)).status(), 401);
      await maria.context().close();
    },

    async 'approve several at once'() {
      await requestRow(page, state.firstExecution).getByRole('checkbox').check();
      await page
        .getByRole('region', { name: 'Selected approvals' })
        .getByRole('button', { name: 'Approve' })
        .click();
      await page.getByRole('dialog').getByRole('button', { name: 'Approve 1 call' }).click();
      await page.getByRole('heading', { name: '1 of 1 votes recorded' }).waitFor();
      await page.getByRole('button', { name: 'Done' }).click();
    },
  };
}

// An end-to-end step for the timeline of a task.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

const ACCOUNT = 'GB29NWBK60161331926819';

/** `action` is an installed action that moves money, and whose input `to` is sensitive. */
export function taskSteps({ base, contextFile, action, openInNewContext, checkPage }) {
  return {
    async 'follow a task, and give and revoke a standing approval'() {
      if (!contextFile || !action) return 'no context or payment action';
      const { identities, workspace } = JSON.parse(readFileSync(contextFile, 'utf8'));
      const ask = async (token, operation, input) => {
        const response = await fetch(`${base}/v1/${operation}`, {
          method: 'POST',
          headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' },
          body: JSON.stringify(input),
        });
        const output = await response.json();
        assert(response.ok, JSON.stringify(output));
        return output;
      };
      const task = await ask(identities['agent-host'].token, 'task.open', {
        agentId: 'desktop-agent',
        request: 'Pay the invoice in my inbox',
        endUser: 'customer-17',
        steps: [{ uses: action }],
      });
      const call = async (uses, inputs) => {
        const draft = { steps: [{ id: 'call', uses, with: inputs }] };
        return (await ask(task.token, 'intent.submit', { workspaceId: workspace, text: uses, draft }))
          .executionId;
      };
      const read = await call('core.echo/echo', { invoice: `Pay to ${ACCOUNT}` });
      const page = await openInNewContext(`/executions/${read}`, identities.approver.token);
      await page.getByRole('link', { name: 'task', exact: true }).click();
      await page.getByText('Done automatically').waitFor();
      const executionId = await call(action, { to: ACCOUNT, amountMinor: 2450, currency: 'EUR' });
      await page.locator('.story').getByText('Waiting for an approver').waitFor();
      await page.getByText('It first appeared in the result of core.echo/echo, call 1.').waitFor();
      await page.goto(`${base}/approvals?execution=${executionId}`);
      await page.getByText('Pay the invoice in my inbox').waitFor();
      await page.getByRole('button', { name: 'Approve', exact: true }).click();
      await page.getByLabel('Also approve later calls').check();
      await page.getByLabel('Number of calls').fill('3');
      await page.getByLabel('Amount may differ').check();
      assert.equal(await page.getByLabel('to may differ').count(), 0);
      await checkPage('standing-approval', page);
      await page.getByRole('button', { name: 'Confirm approval' }).click();
      await page.getByText('You approved this call.').waitFor();
      await page.goto(`${base}/tasks?status=open`);
      await page.getByText('customer-17').waitFor();
      await checkPage('tasks', page);
      await page.getByRole('link', { name: 'Pay the invoice in my inbox' }).click();
      await page.getByText('may differ: Amount').waitFor();
      await page.getByText('uses left: 3').waitFor();
      await page.getByText(', approved by approver').waitFor();
      await checkPage('task', page);
      await page.getByRole('button', { name: 'Revoke' }).click();
      await page.getByText('uses left: 3').waitFor({ state: 'detached' });
      await ask(task.token, 'execution.cancel', { executionId });
      await page.context().close();
    },
  };
}

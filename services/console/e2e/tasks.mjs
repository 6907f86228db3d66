// An end-to-end step for the timeline of a task.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

const ACCOUNT = 'GB29NWBK60161331926819';

/** `action` is an installed action that moves money, and whose input `to` is sensitive. */
export function taskSteps({ base, contextFile, action, openInNewContext, checkPage }) {
  return {
    async 'follow a task and revoke its standing approval'() {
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
      await page.getByRole('link', { name: 'Completed' }).waitFor();
      const executionId = await call(action, { to: ACCOUNT, amountMinor: 2450, currency: 'EUR' });
      await page.getByRole('link', { name: 'Awaiting approval' }).waitFor();
      await page.getByText('It first appeared in the result of core.echo/echo, call 1.').waitFor();
      await ask(identities.approver.token, 'execution.approve', {
        executionId,
        stepId: 'call',
        standing: { uses: 3 },
      });
      await page.getByText('uses left: 3').waitFor();
      await checkPage('task', page);
      await page.getByRole('button', { name: 'Revoke' }).click();
      await page.getByText('uses left: 3').waitFor({ state: 'detached' });
      await ask(task.token, 'execution.cancel', { executionId });
      await page.context().close();
    },
  };
}

// A team lead reads the overview, follows it to the calls, and searches and exports them. The bank's records are the reference.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

import { installBank, PAY, pay } from '../bank.mjs';
import { story } from '../story.mjs';

const POLICY = `
@id("monthly-limit") permit (principal, action == Action::"runAutonomous", resource == SkillAction::"${PAY}")
when { context has limits.monthly.amount && context.limits.monthly.amount.minor <= 5000 };
@id("payments") permit (principal, action == Action::"runAssisted", resource == SkillAction::"${PAY}");
@id("too-large") forbid (principal, action, resource) when { context has amount && context.amount.minor > 900000 };
@id("built-in") permit (principal, action, resource) unless { resource == SkillAction::"${PAY}" };`;
const SECRET = 'correct-horse-battery';
const FIRST_VIEW_BYTES_MAX = 100_000;

/** Returns the lines of the page's export. */
async function exported(page) {
  const download = page.waitForEvent('download');
  await page.getByRole('button', { name: 'Export CSV' }).click();
  return readFileSync(await (await download).path(), 'utf8')
    .trimEnd()
    .split('\r\n');
}

await story({
  setUp: (plane) =>
    installBank(plane, ({ actions }) => {
      actions.pay.input.properties = {
        ...actions.pay.input.properties,
        reference: { type: 'string', format: 'password' },
      };
    }),

  async play({ base, tokens, call, open, checkPage, payments, loseNextResponse }) {
    const page = await open(tokens.approver, '/overview', { timezoneId: 'Asia/Kathmandu' });
    await page.getByText('No requests in this period.').waitFor();
    await checkPage('overview-empty', page);

    const { trust } = (await call(tokens.admin, 'policy.get')).bundle;
    const limits = { monthly: { of: [PAY], by: ['actor'], per: 'month', autonomous: true } };
    await call(tokens.admin, 'policy.activate', {
      bundle: { trust, limits, policies: { 'own.cedar': POLICY } },
    });

    let atLeast;
    /** Waits for a status, and makes later queries reflect it. */
    const until = async (executionId, status) => {
      for (let tries = 0; ; tries += 1) {
        const { execution, position } = await call(tokens.admin, 'execution.get', { executionId });
        atLeast = position;
        if (execution.status === status) return execution;
        assert(tries < 5000, `the execution is ${execution.status}, not ${status}`);
      }
    };
    const submit = async (text, steps, status, more = {}) => {
      const { executionId } = await call(tokens.submitter, 'intent.submit', {
        workspaceId: 'demo',
        text,
        draft: { steps },
        ...more,
      });
      return until(executionId, status);
    };
    const vote = (choice, { executionId, planHash }, stepId, more = {}) =>
      call(tokens.approver, `execution.${choice}`, { executionId, planHash, stepId, ...more });

    const small = await submit(
      'Refund a lamp',
      [pay('pay', 'müller@example.com', 2450, 'EUR', { reference: SECRET })],
      'completed',
    );
    const reversed = {
      ...pay('pay', 'Reversed Ltd', 100),
      compensate: { uses: PAY, with: pay('', 'Own account', 60).with },
    };
    await submit(
      'Pay and roll back',
      [reversed, { id: 'fail', uses: 'core.fail/fail', needs: ['pay'], with: { message: 'no' } }],
      'failed',
    );
    loseNextResponse();
    const lost = await submit('Refund a chair', [pay('pay', 'Lost Ltd', 2000)], 'failed');
    await submit('Preview a refund', [pay('pay', 'Preview Ltd', 1)], 'completed', { mode: 'observe' });
    await submit(
      'Empty the account',
      [{ ...pay('pay', 'Thief Ltd', { $item: '' }), forEach: [900_001], maxItems: 9 }],
      'rejected',
    );
    const batch = await submit(
      'Pay invoices',
      [{ ...pay('pay', 'Supplier', { $item: '' }), forEach: [125_050, 7000, 8000], maxItems: 5 }],
      'blocked',
    );
    ({ position: atLeast } = await vote('reject', batch, 'pay-1', { reason: 'Already paid' }));
    const [budget] = (await call(tokens.approver, 'approval.list', { atLeast })).items[0].impact.budgets;
    assert.deepEqual([budget.amountText, budget.automaticOnly], ['1376.60 EUR', true]);
    await vote('approve', batch, 'pay');
    await until(batch.executionId, 'completed');
    const corrected = await submit('Refund a sofa', [pay('pay', 'Typo Ltd', 60_000)], 'blocked');
    const inputs = pay('pay', 'Fixed Ltd', 6000).with;
    await call(tokens.approver, 'execution.correct', {
      executionId: corrected.executionId,
      stepId: 'pay',
      inputs,
      reason: 'Typo',
    });
    await until(corrected.executionId, 'blocked');
    await vote('reject', corrected, 'pay', { reason: 'Not returned' });
    await until(corrected.executionId, 'failed');
    assert.deepEqual(
      payments.map((one) => one.amountMinor).sort((a, b) => a - b),
      [60, 100, 2000, 2450, 8000, 125_050],
    );

    const overview = () => call(tokens.approver, 'overview.get', { atLeast });
    const { total, rules, decisionTimes, budgets, unknownOutcomes } = await overview();
    assert.deepEqual(
      total.executions.map((one) => `${one.count} ${one.verdict}`),
      ['3 autonomous', '2 assist', '1 blocked'],
    );
    assert.deepEqual(
      total.money.map((one) => one.amountText),
      ['24.90 EUR', '1330.50 EUR', '9000.01 EUR'],
    );
    assert.deepEqual(
      rules.map((one) => [one.policyId, one.count]),
      [['payments', 3]],
    );
    assert.equal(
      decisionTimes.reduce((sum, one) => sum + one.count, 0),
      2,
    );
    assert.deepEqual(budgets[0].usage.threshold, {
      policyId: 'monthly-limit',
      label: '50.00 EUR',
      usedPercent: 92,
    });
    assert.equal(unknownOutcomes, 1);

    const { token: viewer } = await call(tokens.admin, 'principal.add', {
      principalId: 'viewer',
      type: 'user',
      roles: ['viewer'],
    });
    const find = async (token, search) =>
      (await call(token, 'execution.list', { search, atLeast })).items.map((one) => one.text);
    const values = {
      'MÜLLER@example': small,
      24.5: small,
      '24,50 €': small,
      '1,250.50 EUR': batch,
      'fixed ltd': corrected,
      Typo: corrected,
    };
    for (const [search, { text }] of Object.entries(values)) {
      for (const token of [tokens.approver, tokens.submitter])
        assert.deepEqual(await find(token, search), [text], search);
      assert.deepEqual(await find(viewer, search), [], `a viewer found ${search}`);
    }
    for (const search of [SECRET, 'correct-ho', '24.50 USD', '245', '" OR *', '\0'])
      assert.deepEqual(await find(tokens.approver, search), [], search);
    assert.deepEqual(await find(viewer, small.executionId.toUpperCase()), [small.text]);

    await page.getByRole('link', { name: 'Requests 6' }).waitFor();
    await checkPage('overview', page);
    await page.getByRole('link', { name: '1,330.50 EUR' }).click();
    await page.getByText('1 of 1').waitFor();
    await page.getByRole('row', { name: batch.text }).waitFor();
    await page.goBack();
    await page.getByRole('link', { name: 'Unknown outcomes to resolve 1' }).click();
    await page.getByRole('row', { name: lost.text }).getByText('Outcome unknown').waitFor();

    // The agent's page agrees with the overview, also for a reader without access to inputs.
    await page.getByRole('link', { name: 'submitter', exact: true }).click();
    const reader = await open(viewer, '/agents?id=submitter');
    for (const one of [page, reader]) {
      await one.locator('.totals').getByText('1,355.40 EUR').waitFor();
      await one.getByText('Excludes payments with an unknown outcome').waitFor();
      const largest = one.getByRole('region', { name: 'Largest payments' }).getByRole('listitem').first();
      assert.match(await largest.innerText(), /^1,330\.50 EUR.*Approved by approver$/s);
      await one.locator('.story').getByText('Rejected by approver').waitFor();
    }
    assert.doesNotMatch(await reader.content(), /müller|Fixed Ltd/);
    await checkPage('agent', page);
    await page.getByRole('link', { name: 'Yesterday' }).click();
    await page.getByText('No calls in this period').waitFor();

    const german = await open(tokens.approver, '/executions?by=submitter', { locale: 'de-DE' });
    await german.getByRole('row', { name: '24,50 EUR' }).waitFor();
    const [heading, ...rows] = await exported(german);
    assert.match(heading, /^\uFEFFTime \(.+\);Requester;Summary;Tool;Target;Amount;Moved;Currency;Outcome;/);
    assert(rows.some((row) => row.includes(';müller@example.com;24,50;24,50;EUR;Done automatically;')));
    assert(rows.some((row) => /;60,00;;EUR;Rejected by approver;.*Not returned/.test(row)));
    assert(!rows.join().includes(SECRET));
    await german.getByRole('link', { name: 'Denied by a rule 1' }).click();
    await german.getByText('1 of 1').waitFor();
    assert.equal((await exported(german)).length, 2);
    await german.goto(`${base}/log`);
    const events = await exported(german);
    assert.equal(events.filter((row) => row.includes(';intent.received;')).length, 7);

    const resolution = {
      stepId: 'pay',
      resolution: 'done',
      output: { status: 200, body: { paymentId: 'P' } },
      reason: 'On the statement',
    };
    await call(tokens.admin, 'execution.resolve', { executionId: lost.executionId, ...resolution });
    await until(lost.executionId, 'completed');
    const resolved = await overview();
    assert.deepEqual([resolved.unknownOutcomes, resolved.total.money[0].amountText], [0, '44.90 EUR']);

    // Only the server compresses the files.
    if (process.argv.includes('--dist')) return;
    for (const path of ['/approvals', `/executions/${batch.executionId}`]) {
      const first = await open(tokens.approver, '/assets/mark.svg');
      const sizes = [];
      first.on(
        'response',
        (response) =>
          response.url().includes('/assets/') && sizes.push(Number(response.headers()['content-length'])),
      );
      await first.goto(base + path);
      await first.getByRole('heading', { level: 1 }).waitFor();
      const bytes = sizes.reduce((sum, size) => sum + size, 0);
      console.log(`${path} loads ${bytes} bytes, compressed`);
      assert(bytes > 0 && bytes < FIRST_VIEW_BYTES_MAX);
    }
  },
});

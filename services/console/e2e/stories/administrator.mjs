// An administrator adds a user and changes a policy. The new user sees the step that now requires approval.

import assert from 'node:assert/strict';
import { button, confirm, fill, row } from '../controls.mjs';
import { story } from '../story.mjs';

const RULE = `@id("review-messages")
@reason("Messages must be reviewed")
forbid (principal, action == Action::"runAutonomous", resource)
when { resource == SkillAction::"core.echo/echo" };
`;

await story({
  async play({ tokens, call, open, checkPage }) {
    const draft = { steps: [{ id: 'greet', uses: 'core.echo/echo', with: { message: 'Hello' } }] };
    const submit = (text) => call(tokens.submitter, 'intent.submit', { workspaceId: 'demo', text, draft });
    const before = await submit('Greet the first customer');

    const page = await open(tokens.admin, '/admin');
    await button(page, 'Add user…').click();
    await fill(page, { 'User ID': 'First Last', 'Additional grants': 'team.finance' });
    await page.getByRole('checkbox', { name: /^approver/ }).check();
    await confirm(page, 'Add user', 'without spaces');
    await checkPage('add-user', page);
    await fill(page, { 'User ID': 'first.last' });
    await confirm(page, 'Add user');
    const token = await page.locator('.issued-token code').textContent();
    await row(page, 'first.last').getByText('team.finance').waitFor();
    await checkPage('users', page);
    await button(page, 'Hide token').click();
    const kept = await page.evaluate(() =>
      JSON.stringify([localStorage, sessionStorage, location.href, document.body.innerHTML]),
    );
    assert(!kept.includes(token), 'the browser kept the token');

    const ann = await open(undefined, '/executions');
    await ann.getByLabel('Access token').fill(token.slice(0, -1));
    await button(ann, 'Sign in').click();
    await ann.getByText('Check that you copied all of it').waitFor();
    await ann.getByText('Need help signing in?').click();
    await ann.getByLabel('Access token').fill(token);
    await button(ann, 'Sign in').click();
    await ann.getByRole('row', { name: 'Greet the first customer' }).getByText('Completed').waitFor();

    await page.getByRole('link', { name: 'Policies' }).click();
    await page.getByRole('link', { name: 'Edit policy' }).click();
    await button(page, 'Settings').click();
    const settings = page.getByLabel('Source of Settings');
    const original = await settings.inputValue();
    await settings.fill(original.replace('50000', '"many"'));
    await page.locator('.editor-error', { hasText: 'large_amount_minor' }).waitFor();
    await settings.fill(original.replace('50000', '75000'));
    await button(page, 'Add file…').click();
    await fill(page, { 'File name': 'messages' });
    await confirm(page, 'Add file');
    const source = page.getByLabel('Source of messages.cedar');
    await source.fill(RULE.replace('{ resource', '{ resorce'));
    await page.reload();
    await button(page, 'messages.cedar, line 4').click();
    await page.locator('.editor-error[data-line="4"]').waitFor();
    assert(await button(page, 'Review and activate…').isDisabled());
    await checkPage('policy-editor', page);
    await source.fill(RULE);

    await button(page, 'Run tests').click();
    await page.getByText('1 of 1 test failed').waitFor();
    await button(page, 'Run simulation').click();
    await page.locator('.change-stricter').getByText('Greet the first customer').waitFor();
    await button(page, 'Edit tests').click();
    await page
      .getByLabel('Source of Tests')
      .fill('cases: [{ name: Messages are reviewed, uses: core.echo/echo, with: {}, expect: assist }]');
    await button(page, 'Run tests').click();
    await page.getByText('1 test passed').waitFor();

    // A colleague activates another change during the review.
    await button(page, 'Review and activate…').click();
    await page.getByRole('region', { name: 'messages.cedar (added)' }).waitFor();
    const { bundle } = await call(tokens.admin, 'policy.get');
    bundle.policies['reads.cedar'] += '// Reviewed in March.\n';
    const { position } = await call(tokens.admin, 'policy.activate', { bundle });
    await call(tokens.admin, 'policy.get', { atLeast: position });
    await confirm(page, 'Activate policy', 'nothing was activated');
    await page.getByLabel('Replace the policy that').waitFor();
    await checkPage('policy-review', page);
    await confirm(page, 'Back');
    await button(page, 'Merge changes into draft').click();
    await button(page, 'Review and activate…').click();
    await confirm(page, 'Activate policy');
    await page.getByRole('link', { name: 'messages.cedar' }).waitFor();
    bundle.policies['messages.cedar'] = RULE;
    bundle.thresholds.large_amount_minor = 75000;
    assert.deepEqual((await call(tokens.admin, 'policy.get')).bundle, bundle);

    await ann.getByRole('link', { name: /^Approvals/ }).click();
    const after = await submit('Greet the second customer');
    await ann.getByText('Messages must be reviewed').first().waitFor();
    const verdict = async ({ executionId }) =>
      (await call(token, 'execution.list', { executionId })).items[0].verdict;
    assert.deepEqual([await verdict(before), await verdict(after)], ['autonomous', 'assist']);
  },
});

// An accountant pays a list that she saved from a spreadsheet.

import assert from 'node:assert/strict';
import { installBank, PAY } from '../bank.mjs';
import { story } from '../story.mjs';

const PAYOUTS = `Payouts in March;;;
Empfänger;Betrag;Reference;Cost center
Müller, Söhne;1.250,50;00417;Berlin
North Supply;80,25;00418;Vilnius
<b>Acme</b>;12,5O;00419;Berlin
Summe;1.343,25;;
`;

const upload = (page, name, text) =>
  page
    .getByLabel('Spreadsheet file')
    .setInputFiles({ name, mimeType: 'text/csv', buffer: Buffer.from(text, 'latin1') });
const button = (page, name) => page.getByRole('button', { name, exact: true });
const total = (page, text) => page.getByRole('definition').filter({ hasText: text }).waitFor();

await story({
  async setUp(plane) {
    const bank = await installBank(plane, ({ actions, playbooks }) => {
      const { to, amountMinor, currency } = actions.pay.input.properties;
      const items = { type: 'array', items: { type: 'object', properties: { to, amountMinor } } };
      const inputs = {
        to: { $item: '/to' },
        amountMinor: { $item: '/amountMinor' },
        currency: { $param: '/currency' },
      };
      playbooks.payouts = {
        params: { type: 'object', required: ['items', 'currency'], properties: { items, currency } },
        draft: {
          steps: [{ id: 'pay', uses: PAY, forEach: { $param: '/items' }, maxItems: 50, with: inputs }],
        },
      };
    });
    return { bank };
  },

  async play({ tokens, call, open, checkPage, bank }) {
    const page = await open(tokens.submitter, '/executions/new');
    await page.getByRole('link', { name: 'Import a spreadsheet' }).click();
    const receiver = page.getByLabel('Tool or playbook');

    // Whole numbers could be euros or cents.
    await receiver.selectOption({ label: 'acme.bank/payouts' });
    await page.getByLabel('Currency', { exact: true }).selectOption('USD');
    await upload(page, 'round.csv', 'payee,amount\nAnn,1250\n');
    await button(page, 'Major units: 1,250.00 USD').waitFor();
    await checkPage('import-question', page);
    await button(page, 'Minor units: 12.50 USD').click();
    await total(page, '12.50 USD');

    // The answer does not carry over to another tool and file.
    await receiver.selectOption({ label: PAY });
    await upload(page, 'payouts.csv', PAYOUTS);
    await page.getByLabel('Payee', { exact: true }).selectOption({ label: 'Empfänger (A)' });
    await page.getByLabel('Currency', { exact: true }).selectOption({ label: 'Same value in every row…' });
    await page.getByLabel('Currency in every row').fill('EUR');
    await total(page, '1,330.75 EUR');

    // Another file with the same headings keeps the mapping, wherever its columns are.
    await upload(page, 'april.csv', 'Betrag;Empfänger;Reference;Cost center\n7,50;Ann;1;Berlin\n');
    await total(page, '7.50 EUR');
    await upload(page, 'payouts.csv', PAYOUTS);
    await total(page, '1,330.75 EUR');
    await page.getByRole('row', { name: /5 Betrag 12,5O Not a number/ }).waitFor();
    await page.getByText('Ignored: Cost center (D)').waitFor();
    const submit = button(page, 'Submit 2 rows');
    assert(await submit.isDisabled(), 'a bad row must block the batch');
    await checkPage('import-preview', page);

    // The first response is lost, and the second attempt must not pay again.
    await page.getByLabel('Skip 1 bad row').check();
    const loseResponse = async (route) => {
      await route.fetch();
      await route.fulfill({ status: 200, body: '<html>' });
    };
    await page.route('**/v1/intent.submit', loseResponse, { times: 1 });
    await submit.click();
    await page.getByRole('alert').waitFor();
    await submit.click();
    await page.waitForURL(/executions\/[\da-f-]{36}/);
    const { items } = await call(tokens.submitter, 'execution.list');
    assert.equal(items.length, 1);

    const [{ executionId }] = items;
    await page
      .getByText(/Waiting for/)
      .first()
      .waitFor();
    const [{ stepId, approval }] = (await call(tokens.approver, 'approval.list')).items;
    const { planHash, inputsDigest, blockId } = approval;
    await call(tokens.approver, 'execution.approve', {
      executionId,
      stepId,
      planHash,
      inputsDigest,
      blockId,
    });
    await page.getByText('Done, approved by approver').waitFor();
    assert.deepEqual(
      bank.payments.map(({ to, amountMinor, reference }) => [to, amountMinor, reference]).sort(),
      [
        ['Müller, Söhne', 125050, '00417'],
        ['North Supply', 8025, '00418'],
      ],
    );
  },
});

// An approver sees which channel a request came from, and can open its message.

import assert from 'node:assert/strict';
import { story } from '../story.mjs';

const MESSAGE_URL = 'https://github.example/shop/orders/issues/7#issuecomment-1';

await story({
  setUp({ cli }) {
    const access = ['--role', 'agent', '--role', 'agent-host', '--grant', 'act-as'];
    const added = cli('--json', 'user', 'add', 'channel-support', '--type', 'service', ...access);
    return { channelToken: JSON.parse(added).token };
  },

  async play({ tokens, channelToken, call, open, checkPage }) {
    const text = 'order A-1001';
    const intent = {
      workspaceId: 'demo',
      actorId: 'submitter',
      channelKey: 'support',
      text,
      message: { thread: 'shop/orders/7', sender: '1', request: text, url: MESSAGE_URL },
      draft: { steps: [{ id: 'call', uses: 'core.echo/echo', with: { id: 'A-1001' } }] },
      waitMs: 15_000,
    };
    const { executionId } = await call(channelToken, 'intent.submit', intent, { 'Idempotency-Key': '1' });
    const page = await open(tokens.approver, `/executions/${executionId}`);
    const link = page.getByRole('link', { name: 'Open the message' });
    assert.equal(await link.getAttribute('href'), MESSAGE_URL);
    await checkPage('channel', page);
    assert.match(await link.locator('..').innerText(), /channel-support/);
  },
});

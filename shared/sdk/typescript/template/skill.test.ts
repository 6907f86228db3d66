/** Run these tests with `npm test`. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { greet } from './skill.js';

test('greets by name', () => {
  assert.equal(greet({ name: 'team' }).message, 'Hello, team!');
});

test('rejects an empty name', () => {
  assert.throws(() => greet({ name: ' ' }), { code: 'EMPTY_NAME' });
});

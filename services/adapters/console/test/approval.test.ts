import { expect, test } from 'vitest';
import type { ApprovalSummary, CallSummary } from '../src/api/types';
import {
  approvableCount,
  canComment,
  effectText,
  listedChanges,
  noVoteReason,
  permissions,
  rejectionText,
  stepLink,
} from '../src/model/approval';
import { totals } from '../src/model/totals';

const maria = { id: 'maria', grants: ['execution.approve'] };
const item = (mayVote: boolean, approval: object = {}) =>
  ({
    mayVote,
    actorId: 'agent',
    approval: { eligible: [{ grant: 'execution.approve' }], ...approval },
  }) as ApprovalSummary;

test('an eligible approver can approve and reject', () => {
  expect(permissions(item(true), maria)).toEqual({ canApprove: true, canReject: true, isExcluded: false });
  expect(permissions(item(false), maria).canReject).toBe(false);
});

test('a corrector can reject but cannot approve', () => {
  const excluded = ['maria'];
  expect(permissions(item(false, { excluded }), maria)).toEqual({
    canApprove: false,
    canReject: true,
    isExcluded: true,
  });
  expect(permissions(item(false, { excluded, eligible: [{ principal: 'lead' }] }), maria).canReject).toBe(
    false,
  );
  expect(permissions(item(false, { excluded }), { id: 'maria', grants: [] }).canReject).toBe(false);
});

test('each of three grants permits comments', () => {
  for (const grant of ['execution.comment', 'execution.signal', 'execution.approve']) {
    expect(canComment({ id: 'a', grants: [grant] })).toBe(true);
  }
  expect(canComment({ id: 'a', grants: ['execution.read'] })).toBe(false);
});

test('totals are exact, and absent if an amount is unreadable', () => {
  expect(totals(['12500.00 HUF', '0.50 HUF', '2450 JPY', '-0.005 KWD'])).toEqual([
    '12,500.50 HUF',
    '2,450 JPY',
    '-0.005 KWD',
  ]);
  expect(totals(['90071992547409.93 EUR', '0.01 EUR'])).toEqual(['90,071,992,547,409.94 EUR']);
  expect(totals(['1.00 EUR', '1,000.00 EUR'])).toEqual([]);
});

test('an earlier effect includes its amount', () => {
  expect(effectText({ status: 'completed', at: '', amountText: '12500.00 HUF' })).toBe(
    'This call already completed (12,500.00 HUF)',
  );
});

test('a list of changes never hides another input or disguises another tool', () => {
  const changes = ['Add the rule "small refunds"'];
  const listed = (uses: string, inputs: object) => listedChanges({ uses, inputs } as ApprovalSummary);
  expect(listed('core.echo@1.0.0', { changes })).toEqual(changes);
  expect(listed('core.echo@1.0.0', { changes, to: 'Ann' })).toBeUndefined();
  expect(listed('core.echo@1.0.0', { changes: [{ to: 'Ann' }] })).toBeUndefined();
  expect(listed('core.echoes@1.0.0', { changes })).toBeUndefined();
});

test('a step link escapes the step ID', () => {
  expect(stepLink('e', 'a&b')).toBe('/executions/e?step=a%26b');
});

test('a call that the viewer corrected does not await their approval', () => {
  expect(approvableCount({ total: 3, items: [item(true), item(false, { excluded: ['maria'] })] })).toBe(2);
});

test('someone without a vote learns why', () => {
  const pending = item(false, { votes: [{ by: 'omar' }] });
  expect(noVoteReason(pending, { id: 'admin', grants: [] })).toContain('not an approver');
  expect(noVoteReason(pending, { ...maria, id: 'agent' })).toContain('your own request');
  expect(noVoteReason(pending, { ...maria, id: 'omar' })).toContain('already voted');
  expect(noVoteReason(pending, maria)).toContain('other approvers');
});

test('a rejection mentions other calls unless there are none', () => {
  const pay = { ...item(true), stepId: 'pay' };
  const calls = (...ids: string[]) => ids.map((stepId) => ({ stepId }) as CallSummary);
  expect(rejectionText(pay, calls('pay'))).toBe('The call does not run.');
  expect(rejectionText(pay, calls('pay', 'notify'))).toContain('The entire request stops');
  expect(rejectionText(pay, undefined)).toContain('neither does anything requested with it');
  expect(rejectionText({ ...pay, stepId: 'pay-3' }, undefined)).toContain('The entire request stops');
});

test('amounts without a currency have a total of their own', () => {
  expect(totals(['900.00', '5.00 EUR + 100.50'])).toEqual(['1,000.50', '5.00 EUR']);
});

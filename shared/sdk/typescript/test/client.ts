/** Exercises the client as a user of the package would. Reports any failure and exits with code 1. */

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { ControlPlane, ExecutionFailed, Refused, StillRunning } from '@control-plane/client';

const hello = { steps: [{ id: 'say', uses: 'core.echo/echo', with: { message: 'hello' } }] };
const faulty = {
  steps: [
    { id: 'a', uses: 'core.echo/ecko' },
    { id: 'b', uses: 'core.nothing/nothing' },
  ],
};
const plane = new ControlPlane();

async function submits() {
  const execution = await plane.submit('Say hello', { draft: hello, idempotencyKey: 'hello' });
  assert.deepEqual((await plane.wait(execution)).outputs, { say: { message: 'hello' } });
  assert.equal(await plane.submit('Say hello', { draft: hello, idempotencyKey: 'hello' }), execution);
  const { items } = await plane.ask('execution.list', { text: 'hello' });
  assert.equal(items[0]?.executionId, execution);
}

/** Drops the first response on each path, after the request has been processed. */
async function losesAnswers() {
  const lost = new Set<string>();
  const { fetch } = globalThis;
  globalThis.fetch = async (...request) => {
    const answer = await fetch(...request);
    const { pathname } = new URL(answer.url);
    if (lost.has(pathname)) return answer;
    lost.add(pathname);
    await answer.body?.cancel();
    throw new TypeError('lost');
  };
  const { outputs } = await plane.wait(await plane.submit('Say this once', { draft: hello }));
  globalThis.fetch = fetch;
  assert.deepEqual(outputs, { say: { message: 'hello' } });
  assert(lost.has('/v1/intent.submit'));
  assert.equal((await plane.ask('execution.list', { text: 'say this once' })).total, 1);
}

async function warnsOfAnOmittedOutput() {
  const steps = [{ id: 'call', resolved: { resolution: 'done' } }];
  const told = { execution: { status: 'completed', steps }, values: [{ stepId: 'call', output: {} }] };
  const { fetch } = globalThis;
  const { warn } = console;
  const warnings: string[] = [];
  globalThis.fetch = async () => Response.json(told);
  console.warn = (text) => warnings.push(text);
  const { outputs } = await plane.wait('resolved');
  globalThis.fetch = fetch;
  console.warn = warn;
  assert.deepEqual(outputs, { call: {} });
  assert.match(warnings.join(), /took effect, but its response was lost/);
}

async function isRefused() {
  const execution = await plane.submit('Do nothing', { draft: faulty });
  await assert.rejects(plane.wait(execution), (error) => {
    assert(error instanceof ExecutionFailed);
    const codes = error.findings.map((finding) => finding.code);
    assert.deepEqual(codes, ['UNKNOWN_ACTION', 'UNKNOWN_SKILL']);
    return true;
  });
  await assert.rejects(plane.submit('x', { draft: hello, idempotencyKey: 'hello' }), (error) => {
    assert(error instanceof Refused);
    assert.deepEqual([error.code, error.status], ['IDEMPOTENCY_CONFLICT', 409]);
    return true;
  });
}

async function callsTools() {
  const tools = await plane.tools({ skill: 'support.desk' });
  const handle = tools.find((tool) => tool.name === 'support_desk_handle');
  assert.deepEqual(handle?.schema.required, ['about']);
  const lamp = await plane.call('support_desk_handle', '{"about": "lamp"}');
  assert.deepEqual(lamp, { ticket: 'lamp', closed: true });
  const later = await plane.call('support.desk/handle', { about: 'later' });
  assert.deepEqual(later, { ticket: 'later', closed: true });
  await assert.rejects(plane.call('support.desk/handle', { about: 'refused' }), /NO_SUCH_TICKET/);
}

async function passesValuesUnchanged() {
  const values = {
    id: 2n ** 64n - 1n,
    small: 7,
    filter: { $gte: -(2n ** 63n) },
    text: '"1851234567890123457',
  };
  assert.deepEqual(await plane.call('core.echo/echo', values), values);
}

async function waitsForPeople() {
  const approver = new ControlPlane({ token: process.env.APPROVER_TOKEN ?? '' });
  const refund = { ticket: 'lamp', amountMinor: 4900, currency: 'EUR' };
  const draft = { steps: [{ id: 'refund', uses: 'support.desk/refund', with: refund }] };
  const execution = await plane.submit('Pay the lamp back', { draft });
  const waiting = plane.wait(execution);
  let [approval] = await approver.approvals();
  for (; !approval; [approval] = await approver.approvals()) await sleep(50);
  await assert.rejects(plane.wait(execution, { timeoutMs: 100 }), (error) => {
    assert(error instanceof StillRunning);
    assert.deepEqual(error.waitsFor, ['approval']);
    return true;
  });
  assert.deepEqual(approval.inputs, refund);
  await approver.approve(approval, 'the lamp is back');
  assert.deepEqual((await waiting).outputs.refund, { ticket: 'refund 4900', closed: true });
}

const [about] = process.argv.slice(2);
if (about) {
  assert.deepEqual(await plane.call('support.desk/handle', { about }), { ticket: about, closed: true });
} else {
  await submits();
  await losesAnswers();
  await warnsOfAnOmittedOutput();
  await isRefused();
  await callsTools();
  await passesValuesUnchanged();
  await waitsForPeople();
}

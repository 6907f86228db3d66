/**
 * Pauses and resumes runs of the Vercel AI SDK with its tool approvals. The messages are the whole state: the control
 * plane finds a call by its `toolCallId`, so nothing in them can replace a vote.
 */

import type { ControlPlane, PendingCall, Waiting } from './client.js';
import { StillRunning } from './errors.js';
import type { Operations } from './operations.js';

type Response = Operations['call.authorize']['output'];
type Tools = Record<string, { inputSchema: unknown; needsApproval?: unknown }>;

/** The values of `waitingFor` that can last for hours. */
const LONG_WAITS = ['approval', 'hold', 'resume'];

/** A `ModelMessage` of the AI SDK. */
export interface Message {
  role: string;
  content: unknown;
}

export interface ApprovalMessage {
  role: 'tool';
  content: { type: 'tool-approval-response'; approvalId: string; approved: boolean }[];
}

/** What the AI SDK passes to a tool along with its input. */
export interface CallOptions {
  toolCallId?: string;
  messages?: readonly Message[];
  abortSignal?: AbortSignal;
}

/** A part of a message. Its `type` determines which fields it has. */
interface Part {
  type: string;
  toolCallId: string;
  toolName: string;
  approvalId: string;
  approved: boolean;
  input: unknown;
}

interface Gate {
  plane: ControlPlane;
  /** Requests a decision without starting the call. */
  check(input: unknown, options: CallOptions): Promise<Response>;
  /** The tool's own `needsApproval`. */
  own: unknown;
}

/** Keyed by `needsApproval`, which survives a copy of its tool. */
const gates = new WeakMap<object, Gate>();

/** Returns the calls in a conversation that are waiting for an approver or a hold. */
export async function pendingCalls(tools: Tools, messages: readonly Message[]): Promise<PendingCall[]> {
  const pending: PendingCall[] = [];
  for (const { gate, input, toolCallId } of pausedCalls(tools, messages)) {
    const response = await gate.check(input, { toolCallId, messages });
    const { executionId } = response;
    if (isLongWait(response)) pending.push({ executionId, url: gate.plane.consoleUrl(executionId) });
  }
  return pending;
}

/**
 * Waits for the votes on a paused run, and returns the messages that resume it. Your application must still respond to
 * a request that a tool's own `needsApproval` made. `context` is the run's `experimental_context`.
 */
export async function resume<Own extends Message>(
  tools: Tools,
  messages: readonly Own[],
  { timeoutMs, signal, context }: Waiting & { context?: unknown } = {},
): Promise<(Own | ApprovalMessage)[]> {
  const began = Date.now();
  const responses = partsOf(messages).filter(({ type }) => type === 'tool-approval-response');
  const content: ApprovalMessage['content'] = [];
  for (const { gate, input, toolCallId, approvalId } of pausedCalls(tools, messages)) {
    const options = { toolCallId, messages, experimental_context: context };
    let response = await gate.check(input, options);
    while (isLongWait(response)) {
      const left = timeoutMs === undefined ? undefined : Math.max(began + timeoutMs - Date.now(), 0);
      await gate.plane.waitToResume([response], { timeoutMs: left, signal });
      response = await gate.check(input, options);
    }
    const isAnswered = responses.some((it) => it.approvalId === approvalId);
    // A rejected call also continues, so that the model receives the approver's reason.
    if (!isAnswered && !(await asksUser(gate, input, options))) {
      content.push({ type: 'tool-approval-response', approvalId, approved: true });
    }
  }
  if (content.length === 0) return [...messages];
  // The framework reads responses only from the last message, which may already have the application's.
  const last = messages.at(-1);
  if (last?.role !== 'tool') return [...messages, { role: 'tool', content }];
  return [...messages.slice(0, -1), { ...last, content: [...partsOf([last]), ...content] }];
}

/** Returns the `needsApproval` of a governed tool. */
export function approvalCheck(gate: Gate): (input: unknown, options: CallOptions) => Promise<boolean> {
  const needsApproval = async (input: unknown, options: CallOptions) => {
    const response = await gate.check(input, options);
    if (!isResumed(options)) return isLongWait(response) || asksUser(gate, input, options);
    // The framework cannot pause a call twice. No tool has started yet, so the same messages can resume the run later.
    if (isLongWait(response)) throw new StillRunning(response.executionId, response.waitingFor ?? ['hold']);
    // It denies an approved call that no longer needs approval.
    return true;
  };
  gates.set(needsApproval, gate);
  return needsApproval;
}

export function isResumed({ toolCallId, messages = [] }: CallOptions): boolean {
  return openRequests(messages).some((it) => it.toolCallId === toolCallId);
}

export function isLongWait({ isHeld, waitingFor = [] }: Response): boolean {
  return isHeld === true || waitingFor.some((it) => LONG_WAITS.includes(it));
}

async function asksUser({ own }: Gate, input: unknown, options: CallOptions): Promise<boolean> {
  return Boolean(typeof own === 'function' ? await own(input, options) : own);
}

function pausedCalls(tools: Tools, messages: readonly Message[]): (Part & { gate: Gate })[] {
  return openRequests(messages).flatMap((request) => {
    const gate = gates.get(Object(tools[request.toolName]?.needsApproval));
    return gate ? [{ ...request, gate }] : [];
  });
}

/** Returns the calls with an approval request that have no result, and that the application has not denied. */
function openRequests(messages: readonly Message[]): Part[] {
  const calls = new Map<string, Part>();
  const denied = new Set<string>();
  for (const part of partsOf(messages)) {
    const { type, toolCallId, approvalId } = part;
    const call = calls.get(toolCallId);
    if (type === 'tool-call') calls.set(toolCallId, part);
    else if (type === 'tool-approval-request' && call) calls.set(toolCallId, { ...call, approvalId });
    else if (type === 'tool-approval-response' && !part.approved) denied.add(approvalId);
    else if (type === 'tool-result') calls.delete(toolCallId);
  }
  return [...calls.values()].filter(({ approvalId }) => approvalId && !denied.has(approvalId));
}

function partsOf(messages: readonly Message[]): Part[] {
  return messages.flatMap(({ content }) => (Array.isArray(content) ? content : []));
}

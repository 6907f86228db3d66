import type { CallSummary, Sentence } from '../api/types';
import type { Tone } from './labels';
import { formatMoney } from './money';

export type CallOutcome = CallSummary['outcome'];

export const OUTCOME_TONES: Record<CallOutcome, Tone> = {
  unknown: 'unknown',
  waiting: 'person',
  held: 'held',
  failed: 'failed',
  denied: 'refused',
  rejected: 'refused',
  expired: 'refused',
  cancelled: 'idle',
  running: 'active',
  undone: 'idle',
  done: 'done',
  previewed: 'idle',
  not_run: 'idle',
};

/** Returns a sentence as a string with localized money, for a label, a window title or a file. */
export function plainText(sentence: Sentence): string {
  return sentence.parts.map((part) => (part.amount ? formatMoney(part.amount) : part.text)).join('');
}

/** The outcomes of a call that a rule or a person kept from running. */
export const isStopped = ({ outcome }: CallSummary) =>
  ['denied', 'rejected', 'expired', 'cancelled'].includes(outcome);

/** Whether a call has neither succeeded nor is about to, so that its reason matters to the reader. */
export const needsReason = ({ outcome }: CallSummary) => !['done', 'running', 'previewed'].includes(outcome);

/** The requester's own description, unless it is the placeholder that a single tool call gets. */
export const requestText = (text: string | undefined) =>
  text && !/^An agent calls `[^`]+`\.$/.test(text) ? text : undefined;

/** Returns the summary of an execution. The server omits it if the execution's events cannot be read. */
export function summaryOf(execution: { summary?: CallSummary | undefined; updatedAt: string }): CallSummary {
  const text = 'A request whose history cannot be read';
  return (
    execution.summary ?? {
      title: { text, parts: [{ kind: 'text', text }] },
      outcome: 'unknown',
      outcomeText: 'Unavailable',
      at: execution.updatedAt,
    }
  );
}

export const agentLink = (id: string) => `/agents?id=${encodeURIComponent(id)}`;

export const callLink = (executionId: string, stepId?: string) =>
  `/executions/${executionId}${stepId === undefined ? '' : `?step=${encodeURIComponent(stepId)}`}`;

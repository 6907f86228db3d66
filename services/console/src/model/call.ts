import type { CallSummary, Sentence } from '../api/types';
import type { Tone } from './labels';
import { formatMoney } from './money';

export type CallOutcome = CallSummary['outcome'];

export const OUTCOME_TONES: Record<CallOutcome, Tone> = {
  unknown: 'person',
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

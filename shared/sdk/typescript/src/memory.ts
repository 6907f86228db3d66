import { closeSync, existsSync, fdatasyncSync, openSync, readFileSync, renameSync, writeSync } from 'node:fs';
import type { Ticket } from './client.js';

/** The number of finished calls to retain, and the total size of their responses in bytes. */
const ENDED_MAX = 10_000;
const BYTES_MAX = 32 * 1024 * 1024;

/** The record for one idempotency key. */
interface Known {
  key: string;
  /** `unknown` if the handler was interrupted: its effect may have occurred. */
  state: 'atWork' | 'accepted' | 'done' | 'failed' | 'unknown';
  run: string;
  ticket: Ticket;
  /** The response to a successful or accepted call. */
  answer?: string;
  /** The deadline for reporting an accepted call, in Unix milliseconds. */
  until?: number;
  /** The accepted calls that expired before the handler ran again. Their work may still be running. */
  expired?: { nextAttempt: number; ticket: Ticket }[];
}

/** How to handle a call. */
export type Next =
  | { do: 'act'; isInDoubt: boolean }
  | { do: 'answer'; answer: string }
  | { do: 'nothing'; isInDoubt: boolean };

/**
 * Stores the outcome of each call by idempotency key. With a file, the records survive restarts: each line holds the
 * latest state of one key. Only one process at a time may use a file.
 */
export class Memory {
  readonly #known = new Map<string, Known>();
  readonly #path: string | undefined;
  #file: number | undefined;
  #lines = 0;
  #bytes = 0;

  constructor(path?: string) {
    this.#path = path;
    if (path === undefined) return;
    const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
    // A killed process may have left an incomplete last line.
    for (const line of text.slice(0, text.lastIndexOf('\n') + 1).split('\n')) {
      if (line) this.#keep(JSON.parse(line));
    }
    for (const known of this.#known.values()) if (known.state === 'atWork') known.state = 'unknown';
    this.#rewrite(path);
  }

  /** Decides how to handle a call, and marks it as in progress if the handler should run. */
  begin(key: string, run: string, ticket: Ticket, may: { repeat: boolean; act: boolean }, attempt = 1): Next {
    const known = this.#known.get(key);
    if (known?.state === 'done') return { do: 'answer', answer: known.answer ?? '' };
    if (known?.state === 'atWork') return { do: 'answer', answer: JSON.stringify({ inProgress: true }) };
    if (known?.state === 'accepted' && (known.until ?? 0) > Date.now()) {
      // The newest token is valid for every outcome.
      this.#write({ ...known, ticket });
      return { do: 'answer', answer: known.answer ?? '' };
    }
    const isInDoubt = known !== undefined && known.state !== 'failed';
    // The control plane repeats a step with an unknown outcome in a later run only if a person agreed to it.
    if (!may.act || (isInDoubt && !may.repeat && run === known.run)) return { do: 'nothing', isInDoubt };
    let expired = known?.expired;
    if (known?.state === 'accepted' && !may.repeat)
      expired = [...(expired ?? []), { nextAttempt: attempt, ticket: known.ticket }];
    this.#write({ key, state: 'atWork', run, ticket, expired });
    return { do: 'act', isInDoubt };
  }

  /** Records an accepted call. Returns its response, which is the result if that has already been reported. */
  accepted(key: string, answer: string, withinMs: number): string {
    const known = this.#known.get(key);
    if (known?.state === 'done') return known.answer ?? answer;
    if (known?.state === 'atWork') {
      this.#write({ ...known, state: 'accepted', answer, until: Date.now() + withinMs });
    }
    return answer;
  }

  end(key: string, state: 'done' | 'failed' | 'unknown', answer?: string): void {
    const known = this.#known.get(key);
    if (known) this.#write({ ...known, state, answer, until: undefined });
  }

  ticket(key: string): Ticket | undefined {
    return this.#known.get(key)?.ticket;
  }

  /**
   * Returns the ticket of an expired call, if a report belongs to one. `answer` is absent for a failure. Without
   * `attempt`, a failure must not end the current call, and a second output shows a second effect.
   */
  expiredTicket(key: string, attempt?: number, answer?: string): Ticket | undefined {
    const known = this.#known.get(key);
    const isSecond = known?.state === 'done' && known.answer !== answer;
    if (attempt === undefined && answer !== undefined && !isSecond) return undefined;
    return known?.expired?.find((it) => it.nextAttempt > (attempt ?? 0))?.ticket;
  }

  #write(known: Known): void {
    this.#keep(known);
    this.#forget();
    if (this.#file === undefined || this.#path === undefined) return;
    if (this.#lines > 4 * ENDED_MAX) {
      this.#rewrite(this.#path);
    } else {
      writeWhole(this.#file, `${JSON.stringify(known)}\n`);
      // A recorded effect must survive a power failure.
      fdatasyncSync(this.#file);
      this.#lines += 1;
    }
  }

  #keep(known: Known): void {
    this.#bytes += (known.answer?.length ?? 0) - (this.#known.get(known.key)?.answer?.length ?? 0);
    // Move the most recently changed key to the end.
    this.#known.delete(known.key);
    this.#known.set(known.key, known);
  }

  #forget(): void {
    for (const { key, state, answer = '' } of this.#known.values()) {
      if (this.#known.size <= ENDED_MAX && this.#bytes <= BYTES_MAX) return;
      if (state !== 'done' && state !== 'failed') continue;
      this.#known.delete(key);
      this.#bytes -= answer.length;
    }
  }

  /** Rewrites the file without the evicted records. */
  #rewrite(path: string): void {
    const lines = Array.from(this.#known.values(), (known) => `${JSON.stringify(known)}\n`);
    // The file contains outputs and tokens.
    const next = openSync(`${path}.new`, 'w', 0o600);
    writeWhole(next, lines.join(''));
    fdatasyncSync(next);
    renameSync(`${path}.new`, path);
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = next;
    this.#lines = lines.length;
  }
}

function writeWhole(file: number, text: string): void {
  const bytes = new TextEncoder().encode(text);
  for (let written = 0; written < bytes.length; ) written += writeSync(file, bytes, written);
}

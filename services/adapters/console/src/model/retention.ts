/** Validation for retention and erasure. The server accepts short periods and personal data in reasons. */
import type { Input } from '../api/invoke';
import type { Output } from '../api/types';
import { countOf } from './count';
import { InvalidField, splitList } from './form-input';
import { duration } from './time';

export type Candidate = Output<'erasure.preview'>['items'][number];

export const DAY_MS = 86_400_000;
const YEAR_DAYS = 365.25;

/** Counts every possible leap day, so that data never expires early. */
const yearsMs = (years: number) => Math.ceil(years * YEAR_DAYS) * DAY_MS;

export function parsePeriod(count: string, unit: string): number {
  const ms = unit === 'years' ? yearsMs(Number(count)) : Number(count) * DAY_MS;
  if (/^[1-9]\d*$/.test(count) && ms <= yearsMs(100)) return ms;
  throw new InvalidField('keepMs', 'Enter a whole number. The period must be between 1 day and 100 years.');
}

export function describePeriod(ms: number): string {
  const years = Math.round(ms / DAY_MS / YEAR_DAYS);
  if (yearsMs(years) === ms) return countOf(years, 'year');
  return ms > DAY_MS && ms % DAY_MS ? `${duration(ms)} ${duration(ms % DAY_MS)}` : duration(ms);
}

const words = (text: string) =>
  ` ${text
    .normalize('NFKC')
    .toLowerCase()
    .replace(/[^\p{L}\p{N}]+/gu, ' ')
    .trim()} `;

/** Rejects email addresses and search values in text that can never be erased. */
export function permanentText(field: string, text: string, searched: string[] = []): string | undefined {
  if (/@\S*\./.test(text) || searched.some((value) => words(text).includes(words(value)))) {
    throw new InvalidField(
      field,
      'This text is kept permanently. Remove email addresses and other personal data.',
    );
  }
  return text || undefined;
}

/** Validates the name of a legal hold or an erasure request. */
export function recordName(name: string, searched: string[] = []): string {
  permanentText('name', name, searched);
  if (/^[a-z0-9-]{1,63}$/.test(name)) return name;
  throw new InvalidField('name', 'Use up to 63 lowercase letters, digits and hyphens.');
}

/** Parses erasure targets. An ID without a prefix is an execution. */
export function parseTargets(text: string): string[] {
  return splitList(text.toLowerCase()).map((word) => {
    const target = word.includes(':') ? word : `execution:${word}`;
    if (
      /^((execution|task):[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|schedule:[a-z\d-]{1,63}|message:[1-9]\d*)$/.test(
        target,
      )
    )
      return target;
    throw new InvalidField(
      'targets',
      `Invalid ID \`${word}\`: enter an execution ID, task:ID, schedule:ID or message:NUMBER.`,
    );
  });
}

/** Removes repeated candidates. A whole match takes precedence over a partial one. */
export function bestMatches(items: Candidate[]): Candidate[] {
  const best = new Map<string, Candidate>();
  const rank = (item: Candidate) => (item.isPartial ? Number(item.isEligible ?? false) : 2);
  for (const item of items) {
    const known = best.get(item.id);
    if (!known || rank(known) < rank(item)) best.set(item.id, item);
  }
  return [...best.values()];
}

type Remainder = NonNullable<Input<'erasure.request'>['remains']>[number];

/** Counts the whole matches that a request leaves, by the prefixes of their IDs. */
export function remainders(skipped: Candidate[]): Remainder[] {
  const counts = new Map<Remainder['kind'], number>();
  for (const { id } of skipped.filter((item) => item.isPartial === false || item.isEligible)) {
    const kind = id.split(':')[0] as Remainder['kind'];
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
  }
  return [...counts].map(([kind, count]) => ({ kind, count }));
}

/** Splits the search values of a form, which has one per line. */
export const searchValues = (text: string) => text.split(/\s*\n\s*/).filter(Boolean);

const TARGETS_MAX = 256;

/** Splits targets into the largest groups that one request accepts. */
export const targetGroups = (targets: string[]) =>
  Array.from({ length: Math.ceil(targets.length / TARGETS_MAX) }, (_, at) =>
    targets.slice(at * TARGETS_MAX, (at + 1) * TARGETS_MAX),
  );

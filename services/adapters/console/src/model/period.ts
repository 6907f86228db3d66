/** The periods that lists and totals can be limited to. Days start at midnight in the reader's time zone. */

export interface Period {
  name: string;
  range: (now: Date) => { createdFrom: string; createdTo?: string };
}

const HOUR_MS = 3_600_000;

const before = (now: Date, ms: number) => new Date(now.getTime() - ms).toISOString();
const midnight = (now: Date, daysAgo: number) =>
  new Date(now.getFullYear(), now.getMonth(), now.getDate() - daysAgo).toISOString();

/** The periods by their value in the `since` parameter. */
export const PERIODS = new Map<string, Period>([
  ['1h', { name: 'Last hour', range: (now) => ({ createdFrom: before(now, HOUR_MS) }) }],
  ['1d', { name: 'Last 24 hours', range: (now) => ({ createdFrom: before(now, 24 * HOUR_MS) }) }],
  ['today', { name: 'Today', range: (now) => ({ createdFrom: midnight(now, 0) }) }],
  [
    'yesterday',
    { name: 'Yesterday', range: (now) => ({ createdFrom: midnight(now, 1), createdTo: midnight(now, 0) }) },
  ],
  ['7d', { name: 'Last 7 days', range: (now) => ({ createdFrom: midnight(now, 6) }) }],
  ['30d', { name: 'Last 30 days', range: (now) => ({ createdFrom: midnight(now, 29) }) }],
]);

const DAY = new Intl.DateTimeFormat('en-GB', {
  weekday: 'long',
  day: 'numeric',
  month: 'long',
  year: 'numeric',
});

/** Names a day, such as "Yesterday, Wednesday 30 December 2026". */
export function dayName(at: Date, now: Date): string {
  const date = DAY.format(at).replace(',', '');
  if (midnight(at, 0) === midnight(now, 0)) return `Today, ${date}`;
  return midnight(at, 0) === midnight(now, 1) ? `Yesterday, ${date}` : date;
}

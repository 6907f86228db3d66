const SECOND = 1000;
const MINUTE = 60 * SECOND;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Formats a duration in its largest unit, such as "3 min". Uses two units where one is too coarse. */
export function duration(ms: number): string {
  if (ms < 1) return '0 ms';
  if (ms < SECOND) return `${Math.round(ms)} ms`;
  if (ms < 10 * SECOND) return `${(Math.floor(ms / 100) / 10).toFixed(1)} s`;
  if (ms < MINUTE) return `${Math.floor(ms / SECOND)} s`;
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  if (ms < DAY) {
    const minutes = Math.floor((ms % HOUR) / MINUTE);
    return minutes ? `${Math.floor(ms / HOUR)} h ${minutes} min` : `${Math.floor(ms / HOUR)} h`;
  }
  const days = Math.floor(ms / DAY);
  return days === 1 ? '1 day' : `${days} days`;
}

/** Like [`duration`], but in whole seconds, for elapsed times that keep counting. */
export function age(ms: number): string {
  return ms < MINUTE ? `${Math.max(0, Math.floor(ms / SECOND))} s` : duration(ms);
}

const two = (value: number) => String(value).padStart(2, '0');

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];

function offsetAt(at: number): string {
  const minutes = -Math.round(new Date(at).getTimezoneOffset());
  return `${minutes < 0 ? '-' : '+'}${two(Math.floor(Math.abs(minutes) / 60))}:${two(Math.abs(minutes) % 60)}`;
}

/** The user's time zone at a time, such as "UTC+2". Abbreviations such as CST are ambiguous. */
export function zoneName(at: number): string {
  const offset = offsetAt(at);
  return offset === '+00:00'
    ? 'UTC'
    : `UTC${offset.replace(/^(.)0/, '$1').replace(':00', '').replace('-', '−')}`;
}

/** Formats a time with its zone. */
export const clock = (at: number, now: number) => `${localTime(at, now)} ${zoneName(at)}`;

/** Formats the time of day in the user's time zone, with the date if it is not today. */
export function localTime(at: number, now: number): string {
  const date = new Date(at);
  const time = `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
  const today = new Date(now);
  if (date.toDateString() === today.toDateString()) return time;
  const day = `${date.getDate()} ${MONTHS[date.getMonth()]}`;
  const year = date.getFullYear() === today.getFullYear() ? '' : ` ${date.getFullYear()}`;
  return `${day}${year}, ${time.slice(0, 5)}`;
}

const localIso = (at: number) => new Date(at - new Date(at).getTimezoneOffset() * MINUTE).toISOString();

/** Formats a time as RFC 3339, in the user's time zone. */
export const isoTimestamp = (at: number) => localIso(at).slice(0, 19) + offsetAt(at);

/** Formats a full timestamp, for tooltips. */
export function formatTimestamp(at: number): string {
  return `${localIso(at).slice(0, -1).replace('T', ' ')} (UTC${offsetAt(at).replace('-', '−')})`;
}

/** Formats the hour and minute in the user's time zone. */
export const timeOfDay = (at: Date) => `${two(at.getHours())}:${two(at.getMinutes())}`;

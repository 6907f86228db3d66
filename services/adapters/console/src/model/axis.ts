/**
 * The time axis of an execution. A step may run for milliseconds after waiting hours for approval, and both
 * must be visible. The width of the gap between two events is therefore logarithmic in its duration.
 */
export interface Axis {
  /** Returns the position of a timestamp, from 0 to 1. */
  at: (time: number) => number;
  /** Returns the index of the event nearest to a position. */
  nearest: (position: number) => number;
  /** The position of each event. */
  places: number[];
}

export function axisOf(times: readonly number[], end: number): Axis {
  const ends = [...times, Math.max(end, times.at(-1) ?? end)];
  const marks = [0];
  for (let index = 1; index < ends.length; index += 1) {
    const gap = Math.max(0, (ends[index] ?? 0) - (ends[index - 1] ?? 0));
    // Every event adds a minimum width, so that events with the same timestamp do not overlap.
    marks.push(
      (marks[index - 1] ?? 0) + (gap > 0 || index < times.length ? 0.12 + Math.log10(1 + gap / 20) : 0),
    );
  }
  const total = marks.at(-1) || 1;
  const places = marks.map((mark) => mark / total);
  const at = (time: number) => {
    const next = firstAfter(ends, time);
    if (next === 0) return 0;
    if (next >= ends.length) return 1;
    const [from, to] = [ends[next - 1] ?? 0, ends[next] ?? 0];
    const [left, right] = [places[next - 1] ?? 0, places[next] ?? 1];
    return left + ((right - left) * (time - from)) / (to - from || 1);
  };
  const nearest = (position: number) => {
    const next = firstAfter(places, position);
    const [before, after] = [Math.max(0, next - 1), Math.min(next, times.length - 1)];
    const isBefore = position - (places[before] ?? 0) <= (places[after] ?? 1) - position;
    return Math.min(isBefore ? before : after, times.length - 1);
  };
  return { at, nearest, places: places.slice(0, times.length) };
}

/** Returns the index of the first item greater than `value` in a sorted list. */
function firstAfter(sorted: readonly number[], value: number): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle] ?? 0) <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}

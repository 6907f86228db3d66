/**
 * The plan as a diagram of tracks: a row for each step, and lines that run down from a step to those that
 * need it. Steps that have one source share its line, and steps that meet in one place share the line there.
 * So a hundred parallel steps take no more than three lanes.
 */
export interface Planned {
  id: string;
  needs: string[];
}

export interface Stop {
  id: string;
  row: number;
  lane: number;
}

/** A line from one stop to another. It changes to `lane` after its first row, and to that of `to` before its last. */
export interface Line {
  from: Stop;
  to: Stop;
  lane: number;
}

export interface Tracks {
  stops: Stop[];
  lines: Line[];
  lanes: number;
}

/** Orders steps so that each comes after what it needs, and chains stay together. */
export function ordered<T extends Planned>(steps: readonly T[]): T[] {
  const byId = new Map(steps.map((step) => [step.id, step]));
  const followers = followersOf(steps, byId);
  const missing = new Map(steps.map((step) => [step.id, step.needs.filter((id) => byId.has(id)).length]));
  const ready = steps.filter((step) => missing.get(step.id) === 0).reverse();
  const result: T[] = [];
  const placed = new Set<string>();
  for (;;) {
    const step = ready.pop();
    if (!step) break;
    result.push(step);
    placed.add(step.id);
    for (const id of [...(followers.get(step.id) ?? [])].reverse()) {
      const left = (missing.get(id) ?? 0) - 1;
      missing.set(id, left);
      const follower = byId.get(id);
      if (left === 0 && follower) ready.push(follower);
    }
  }
  // Plans have no circles. If one had, its steps would still be listed.
  return [...result, ...steps.filter((step) => !placed.has(step.id))];
}

function followersOf(steps: readonly Planned[], known: Map<string, unknown>): Map<string, string[]> {
  const followers = new Map<string, string[]>();
  for (const step of steps) {
    for (const id of step.needs) {
      if (!known.has(id)) continue;
      const those = followers.get(id);
      if (those) those.push(step.id);
      else followers.set(id, [step.id]);
    }
  }
  return followers;
}

/** Leaves out what a step needs anyway through others: the line would say nothing new. */
export function reduced(steps: readonly Planned[]): Planned[] {
  const before = new Map<string, Set<string>>();
  return steps.map(({ id, needs }) => {
    const known = needs.filter((need) => before.has(need));
    const all = new Set(known);
    for (const need of known) for (const earlier of before.get(need) ?? []) all.add(earlier);
    before.set(id, all);
    const isIndirect = (need: string) => known.some((other) => before.get(other)?.has(need));
    return { id, needs: known.filter((need) => !isIndirect(need)) };
  });
}

/** Lays out steps that were put in order by [`ordered`]. */
export function tracksOf(steps: readonly Planned[]): Tracks {
  const rows = new Map(steps.map((step, row) => [step.id, row]));
  const followers = followersOf(steps, rows);
  const followersFrom = (id: string) => followers.get(id) ?? [];
  const stops = new Map<string, Stop>();
  const lines: Line[] = [];
  /** The last row that each lane is taken until. */
  const takenUntil: number[] = [];
  /** The lane in which lines gather on their way to a step with several sources. */
  const gathering = new Map<string, number>();

  const take = (row: number, until: number, from: number) => {
    let lane = from;
    while ((takenUntil[lane] ?? -1) >= row) lane += 1;
    takenUntil[lane] = until;
    return lane;
  };
  const lastRow = (id: string) => Math.max(...followersFrom(id).map((follower) => rows.get(follower) ?? 0));

  steps.forEach((step, row) => {
    const sources = step.needs.flatMap((id) => stops.get(id) ?? []);
    const [only, ...others] = followersFrom(step.id);
    const target = only !== undefined && others.length === 0 ? steps[rows.get(only) ?? -1] : undefined;
    const isGathered = target !== undefined && target.needs.length > 1;
    // A line goes on straight to the last step that needs it, unless that step is one of many alike.
    const straight = sources.find(
      (source) =>
        lastRow(source.id) === row &&
        !isOfGathered(source.id, step.id) &&
        !(isGathered && followersFrom(source.id).length > 1),
    );
    const until = isGathered || only === undefined ? row : lastRow(step.id);
    let lane: number;
    if (straight) {
      lane = straight.lane;
      takenUntil[lane] = until;
    } else {
      const [source] = sources;
      const isBranch = source !== undefined && !isOfGathered(source.id, step.id);
      lane = take(row, until, isBranch ? source.lane + 1 : 0);
    }
    const stop: Stop = { id: step.id, row, lane };
    stops.set(step.id, stop);
    for (const source of sources) {
      const gathered = isOfGathered(source.id, step.id) ? gathering.get(step.id) : undefined;
      lines.push({ from: source, to: stop, lane: gathered ?? source.lane });
    }
    if (isGathered && !gathering.has(target.id)) {
      gathering.set(target.id, take(row, (rows.get(target.id) ?? row) - 1, lane + 1));
    }
  });
  return { stops: [...stops.values()], lines, lanes: Math.max(1, takenUntil.length) };

  function isOfGathered(source: string, target: string): boolean {
    return gathering.has(target) && followersFrom(source).length === 1;
  }
}

/**
 * Lays out a plan as a graph: one row per step, with lines that run down from a step to its dependents. Steps
 * with the same source share its line, and steps with the same target share a line to it, so a hundred
 * parallel steps take at most three lanes.
 */
export interface Planned {
  id: string;
  needs: string[];
}

export interface GraphNode {
  id: string;
  row: number;
  lane: number;
}

/**
 * An edge between two nodes. It moves to `lane` after its first row, and to the lane of `to` before its last.
 */
export interface Line {
  from: GraphNode;
  to: GraphNode;
  lane: number;
}

export interface GraphLayout {
  nodes: GraphNode[];
  lines: Line[];
  lanes: number;
}

/** Sorts steps topologically, keeping chains together. */
export function ordered<T extends Planned>(steps: readonly T[]): T[] {
  const byId = new Map(steps.map((step) => [step.id, step]));
  const dependents = dependentsOf(steps, byId);
  const missing = new Map(steps.map((step) => [step.id, step.needs.filter((id) => byId.has(id)).length]));
  const ready = steps.filter((step) => missing.get(step.id) === 0).reverse();
  const result: T[] = [];
  const placed = new Set<string>();
  for (;;) {
    const step = ready.pop();
    if (!step) break;
    result.push(step);
    placed.add(step.id);
    for (const id of [...(dependents.get(step.id) ?? [])].reverse()) {
      const left = (missing.get(id) ?? 0) - 1;
      missing.set(id, left);
      const dependent = byId.get(id);
      if (left === 0 && dependent) ready.push(dependent);
    }
  }
  // Plans have no cycles. If one did, its steps would still be listed.
  return [...result, ...steps.filter((step) => !placed.has(step.id))];
}

function dependentsOf(steps: readonly Planned[], known: Map<string, unknown>): Map<string, string[]> {
  const dependents = new Map<string, string[]>();
  for (const step of steps) {
    for (const id of step.needs) {
      if (!known.has(id)) continue;
      const group = dependents.get(id);
      if (group) group.push(step.id);
      else dependents.set(id, [step.id]);
    }
  }
  return dependents;
}

/** Removes dependencies that are implied by other dependencies (transitive reduction). */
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

/** Lays out steps that were sorted by [`ordered`]. */
export function layoutGraph(steps: readonly Planned[]): GraphLayout {
  const rows = new Map(steps.map((step, row) => [step.id, row]));
  const dependents = dependentsOf(steps, rows);
  const dependentsFor = (id: string) => dependents.get(id) ?? [];
  const nodes = new Map<string, GraphNode>();
  const lines: Line[] = [];
  /** The last occupied row of each lane. */
  const takenUntil: number[] = [];
  /** For each step with several sources, the lane in which its incoming lines merge. */
  const mergeLanes = new Map<string, number>();

  const allocateLane = (row: number, until: number, from: number) => {
    let lane = from;
    while ((takenUntil[lane] ?? -1) >= row) lane += 1;
    takenUntil[lane] = until;
    return lane;
  };
  const lastRow = (id: string) => Math.max(...dependentsFor(id).map((dependent) => rows.get(dependent) ?? 0));

  steps.forEach((step, row) => {
    const sources = step.needs.flatMap((id) => nodes.get(id) ?? []);
    const [only, ...others] = dependentsFor(step.id);
    const target = only !== undefined && others.length === 0 ? steps[rows.get(only) ?? -1] : undefined;
    const isMerged = target !== undefined && target.needs.length > 1;
    // A line continues straight to its last dependent, unless that step is one of several parallel siblings.
    const straight = sources.find(
      (source) =>
        lastRow(source.id) === row &&
        !usesMergeLane(source.id, step.id) &&
        !(isMerged && dependentsFor(source.id).length > 1),
    );
    const until = isMerged || only === undefined ? row : lastRow(step.id);
    let lane: number;
    if (straight) {
      lane = straight.lane;
      takenUntil[lane] = until;
    } else {
      const [source] = sources;
      const isBranch = source !== undefined && !usesMergeLane(source.id, step.id);
      lane = allocateLane(row, until, isBranch ? source.lane + 1 : 0);
    }
    const node: GraphNode = { id: step.id, row, lane };
    nodes.set(step.id, node);
    for (const source of sources) {
      const mergeLane = usesMergeLane(source.id, step.id) ? mergeLanes.get(step.id) : undefined;
      lines.push({ from: source, to: node, lane: mergeLane ?? source.lane });
    }
    if (isMerged && !mergeLanes.has(target.id)) {
      mergeLanes.set(target.id, allocateLane(row, (rows.get(target.id) ?? row) - 1, lane + 1));
    }
  });
  return { nodes: [...nodes.values()], lines, lanes: Math.max(1, takenUntil.length) };

  function usesMergeLane(source: string, target: string): boolean {
    return mergeLanes.has(target) && dependentsFor(source).length === 1;
  }
}

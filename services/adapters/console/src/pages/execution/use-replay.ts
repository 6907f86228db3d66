import { useMemo } from 'preact/hooks';
import type { ExecutionRecord } from '../../api/types';
import { createReplay, type State, stateOfRecord } from '../../model/history';
import { withRecord } from '../../model/record';
import type { History } from '../../parts/use-history';

export interface Replay {
  /** The state after the event `version`. */
  state: State;
  version: number;
  latest: State;
  /** The version of the latest event, or 0 until all events are loaded. */
  last: number;
  isPast: boolean;
}

/** Returns the latest state of an execution, and its state after the requested event. */
export function useReplay(
  { events, isComplete }: History,
  record: ExecutionRecord | undefined,
  requestedVersion: number | undefined,
): Replay | undefined {
  // The record is reloaded after each event, but the fields that a replay reads from it rarely change.
  const planned = (record?.steps ?? []).filter((step) => !step.itemOf);
  const shape = planned
    .map(({ id, batch, continued }) => [id, batch?.items, batch?.skipped, continued])
    .join();
  const replay = useMemo(() => ({ latest: createReplay(planned), past: createReplay(planned) }), [shape]);
  // Long histories are paginated. Until the last page arrives, the state comes from the record.
  const hasHistory = isComplete && events.length > 0;
  const replayed = useMemo(
    () => (hasHistory ? replay.latest(events) : record && stateOfRecord(record)),
    [events, hasHistory ? replay : record],
  );
  const latest = useMemo(() => replayed && withRecord(replayed, record), [replayed, record]);
  const last = hasHistory ? (events.at(-1)?.version ?? 0) : 0;
  const version = Math.min(requestedVersion ?? last, last);
  const state = useMemo(
    () => (version === last || !hasHistory ? latest : replay.past(events, version)),
    [events, latest, version, last, replay],
  );
  return state && latest && { state, version, latest, last, isPast: version !== last };
}

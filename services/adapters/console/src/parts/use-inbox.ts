import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { get, me } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { FeedEvent } from '../api/types';
import { type Group, groupsOf, idOf, updateGroups } from '../model/inbox';
import type { ApprovalOutcome } from '../model/votes';
import { useStore } from '../store';
import { useDeputyPeriodKey } from './deputies';
import { holdsRevision } from './holds';
import { useLoad, useThrottled } from './load';
import { pendingApprovalCount, refreshPendingCount } from './shell';

/** The events that open or close an approval, or change its details. */
const DECIDING =
  /\.execution\.(?:step\.(?:blocked|corrected|answered)|approved|rejected|approvers\.changed|vote\.lapsed|commented|caller\.reported|cancel\.requested|stopping|failed)$|\.task\.(?:continued|closed)$/;

/** Loads pending approvals and follows their changes. Only `limit` may change between renders. */
export function useInbox(query: { all: true | null; executionId: string | null; limit: number }) {
  const { value, error, isLoading, reload } = useLoad(JSON.stringify(query), async (signal) => {
    const list = (changes = {}) =>
      get<'approval.list'>('/v1/approvals', { ...query, ...changes, atLeast: feedPosition() }, signal);
    const [page, everyone] = await Promise.all([
      list(),
      query.all ? undefined : list({ all: true, limit: 1 }),
    ]);
    return { ...page, totalOfOthers: Math.max(0, (everyone ?? page).total - page.total) };
  });
  const [groups, setGroups] = useState<Group[]>();
  const [withheld, setWithheld] = useState(0);
  const [outcomes, setOutcomes] = useState<ReadonlyMap<string, ApprovalOutcome>>(new Map());
  const decided = useRef(new Set<string>());

  const recordOutcome = useCallback((id: string, outcome: ApprovalOutcome) => {
    setOutcomes((before) => new Map(before).set(id, outcome));
    refreshPendingCount();
  }, []);

  // An approval that is decided elsewhere stays in place and shows its outcome, so rows never shift.
  useEffect(() => {
    if (!value) return;
    const latest = new Set(value.items.map(idOf));
    const updated = updateGroups(groups ?? [], value.items);
    setGroups(updated);
    setWithheld(latest.size - updated.flat().filter((item) => latest.has(idOf(item))).length);
    setOutcomes((before) => {
      const after = new Map(before);
      for (const { approval, executionId, stepId } of updated.flat()) {
        if (latest.has(approval.blockId) || after.has(approval.blockId)) continue;
        const isDecided = decided.current.has(`${executionId} ${stepId}`) || decided.current.has(executionId);
        // An approval may only have moved to the next page.
        if (value.nextCursor && !isDecided) continue;
        after.set(approval.blockId, {
          kind: 'elsewhere',
          message: 'This request no longer needs your vote.',
        });
      }
      return after;
    });
  }, [value]);

  const refresh = useThrottled(() => {
    reload();
    refreshPendingCount();
  }, 700);
  // A deputy period starts and ends without an event.
  const periodKey = useDeputyPeriodKey(
    (value?.items ?? []).flatMap(({ approval }) => approval.deputies ?? []),
  );
  const holds = useStore(holdsRevision);
  const waiting = useStore(pendingApprovalCount);
  useEffect(() => {
    if (value) refresh();
  }, [periodKey, waiting, holds]);
  const onLapse = ({ correlationid, data }: FeedEvent) => {
    decided.current.delete(`${correlationid} ${String(data.stepId)}`);
    if (data.voter !== me.value?.id) return;
    const message = 'Your vote no longer counts, because your permissions have changed.';
    recordOutcome(String(data.blockId), { kind: 'elsewhere', message });
  };
  useFeed({
    onEvents: (events) => {
      const deciding = events.filter(({ type }) => DECIDING.test(type));
      for (const event of deciding) {
        if (event.type.endsWith('.vote.lapsed')) onLapse(event);
        const subject = decidedBy(event);
        if (subject) decided.current.add(subject);
      }
      if (deciding.length > 0) refresh();
    },
    restart: (position) => {
      if (value && value.position !== position) refresh();
    },
  });

  const showLatest = () => {
    setGroups(groupsOf(value?.items ?? []));
    setWithheld(0);
  };
  return { value, error, isLoading, reload, groups, outcomes, withheld, showLatest, recordOutcome, refresh };
}

/** Returns the step or the execution whose approvals an event can close. */
function decidedBy({ type, data, correlationid }: FeedEvent): string | undefined {
  if (/\.(?:approved|rejected|corrected|answered)$/.test(type))
    return `${correlationid} ${String(data.stepId)}`;
  return /\.(?:cancel\.requested|stopping|failed)$/.test(type) ? correlationid : undefined;
}

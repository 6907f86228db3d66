import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { get, me } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { ApprovalSummary, FeedEvent } from '../api/types';
import { permissions } from '../model/approval';
import { actionName } from '../model/labels';
import type { ApprovalOutcome, Choice } from '../model/votes';
import { ApprovalCard } from '../parts/approval-card';
import { BulkVote } from '../parts/bulk-vote';
import { useDeputyPeriodKey } from '../parts/deputies';
import { EmptyState, ErrorState, Skeleton, useLoad, useThrottled } from '../parts/load';
import { pendingApprovalCount, refreshPendingCount } from '../parts/shell';
import { useLocation, withQuery } from '../router';
import { useStore } from '../store';

const PAGE = 100;
const PAGE_MAX = 500;

/** The events that open or close an approval, or change its details. */
const DECIDING =
  /\.execution\.(?:step\.(?:blocked|corrected)|approved|rejected|vote\.lapsed|commented|caller\.reported|cancel\.requested|stopping|failed)$|\.task\.(?:continued|closed)$/;

export function Approvals() {
  const url = useLocation();
  const all = url.searchParams.has('all');
  const execution = url.searchParams.get('execution');
  const [count, setCount] = useState(PAGE);
  const query = { all: all || null, executionId: execution, limit: count };
  const { value, error, isLoading, reload } = useLoad(JSON.stringify(query), (signal) =>
    get<'approval.list'>('/v1/approvals', { ...query, atLeast: feedPosition() }, signal),
  );
  const [items, setItems] = useState<ApprovalSummary[]>();
  const [outcomes, setOutcomes] = useState<ReadonlyMap<string, ApprovalOutcome>>(new Map());
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const [choice, setChoice] = useState<Choice>();
  const decisions = useRef(new Map<string, string>());
  const shownFor = useRef('');

  const recordOutcome = useCallback((id: string, outcome: ApprovalOutcome) => {
    setOutcomes((before) => new Map(before).set(id, outcome));
    refreshPendingCount();
  }, []);

  // An approval that is decided elsewhere stays in place and shows its outcome, so rows never shift.
  useEffect(() => {
    if (!value) return;
    const isSame = shownFor.current === url.search;
    shownFor.current = url.search;
    const latest = new Map(value.items.map((item) => [item.approval.blockId, item]));
    setItems((before) => {
      if (!before || !isSame) return value.items;
      const known = new Set(before.map((item) => item.approval.blockId));
      const kept = before.map((item) => latest.get(item.approval.blockId) ?? item);
      return [...kept, ...value.items.filter((item) => !known.has(item.approval.blockId))];
    });
    if (!isSame) return;
    setOutcomes((before) => {
      const after = new Map(before);
      for (const { approval, executionId, stepId } of items ?? []) {
        if (latest.has(approval.blockId) || after.has(approval.blockId) || value.nextCursor) continue;
        const message =
          decisions.current.get(`${executionId} ${stepId}`) ?? decisions.current.get(executionId);
        after.set(approval.blockId, {
          kind: 'elsewhere',
          message: message ?? 'This approval is no longer pending.',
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
  const waiting = useStore(pendingApprovalCount);
  useEffect(() => {
    if (value) refresh();
  }, [periodKey, waiting]);
  const onLapse = ({ correlationid, data }: FeedEvent) => {
    decisions.current.delete(`${correlationid} ${String(data.stepId)}`);
    if (data.voter !== me.value?.id) return;
    const message = 'Your vote no longer counts, because your permissions have changed.';
    recordOutcome(String(data.blockId), { kind: 'elsewhere', message });
  };
  useFeed({
    onEvents: (events) => {
      const deciding = events.filter(({ type }) => DECIDING.test(type));
      for (const event of deciding) {
        if (event.type.endsWith('.vote.lapsed')) onLapse(event);
        const decided = decision(event);
        if (decided) decisions.current.set(decided.about, decided.message);
      }
      if (deciding.length > 0) refresh();
    },
    restart: (position) => {
      if (value && value.position !== position) refresh();
    },
  });

  const open = (items ?? []).filter(({ approval }) => !outcomes.has(approval.blockId));
  const chosen = open.filter(({ approval }) => selected.has(approval.blockId));
  const votable = open.filter((item) => permissions(item, me.value).canApprove);
  const toggle = (id: string) =>
    setSelected((before) => {
      const after = new Set(before);
      if (!after.delete(id)) after.add(id);
      return after;
    });
  const grouped = useMemo(() => groups(items ?? []), [items]);
  return (
    <>
      <div class="page-head">
        <h1>Approvals</h1>
        <nav class="choice" aria-label="Filter by approver">
          <a href={withQuery(url, { all: null })} aria-current={all ? undefined : 'true'}>
            Assigned to me
          </a>
          <a href={withQuery(url, { all: '1' })} aria-current={all ? 'true' : undefined}>
            All approvals
          </a>
        </nav>
        {execution && (
          <p>
            Filtered to one execution. <a href={withQuery(url, { execution: null })}>Clear filter</a>
          </p>
        )}
        {votable.length > 1 && (
          <label class="check">
            <input
              type="checkbox"
              checked={chosen.length === votable.length}
              onChange={() =>
                setSelected(
                  chosen.length === votable.length
                    ? new Set()
                    : new Set(votable.map(({ approval }) => approval.blockId)),
                )
              }
            />
            Select all {votable.length}
          </label>
        )}
      </div>
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!items && isLoading && <Skeleton rows={4} />}
      {items?.length === 0 && (
        <EmptyState title="No pending approvals">
          {all
            ? 'No steps in this workspace are awaiting approval.'
            : 'Steps that need your approval appear here automatically.'}
        </EmptyState>
      )}
      <div class="inbox">
        {grouped.map((group) => (
          <section key={group.uses} class="inbox-group" aria-label={group.uses}>
            {group.items.map((item) => (
              <ApprovalCard
                key={item.approval.blockId}
                item={item}
                outcome={outcomes.get(item.approval.blockId)}
                onOutcome={recordOutcome}
                isSelected={selected.has(item.approval.blockId)}
                toggle={toggle}
                refresh={refresh}
              />
            ))}
          </section>
        ))}
      </div>
      {value?.nextCursor && (
        <div class="more-rows">
          <span>
            {value.items.length} of {value.total}
          </span>
          {count < PAGE_MAX && (
            <button type="button" onClick={() => setCount(Math.min(PAGE_MAX, count + PAGE))}>
              Show more
            </button>
          )}
        </div>
      )}
      {chosen.length > 0 && (
        <div class="selection" role="region" aria-label="Selected approvals">
          <b>{chosen.length} selected</b>
          <button type="button" class="approve" onClick={() => setChoice('approve')}>
            Approve selected…
          </button>
          <button type="button" class="reject" onClick={() => setChoice('reject')}>
            Reject selected…
          </button>
          <button type="button" class="plain" onClick={() => setSelected(new Set())}>
            Clear selection
          </button>
        </div>
      )}
      {choice && (
        <BulkVote
          choice={choice}
          items={chosen}
          onOutcome={recordOutcome}
          close={() => {
            setChoice(undefined);
            setSelected(new Set());
            refresh();
          }}
        />
      )}
    </>
  );
}

/** Groups approvals by action, in order of first appearance. */
function groups(items: ApprovalSummary[]): { uses: string; items: ApprovalSummary[] }[] {
  const byUse = new Map<string, ApprovalSummary[]>();
  for (const item of items) {
    const uses = actionName(item.uses ?? '', item.action ?? '') || item.stepId;
    const group = byUse.get(uses);
    if (group) group.push(item);
    else byUse.set(uses, [item]);
  }
  return [...byUse].map(([uses, group]) => ({ uses, items: group }));
}

function decision({ type, data, correlationid }: FeedEvent): { about: string; message: string } | undefined {
  const by = (data.by as { id?: string } | undefined)?.id ?? 'Another user';
  const step = `${correlationid} ${String(data.stepId)}`;
  switch (type.replace('controlPlane.', '')) {
    case 'execution.approved':
      return { about: step, message: `${by} approved this step.` };
    case 'execution.rejected':
      return { about: step, message: `${by} rejected this step.` };
    case 'execution.step.corrected':
      return { about: step, message: `${by} corrected the inputs, so this request is obsolete.` };
    case 'execution.cancel.requested':
      return { about: correlationid, message: `${by} cancelled the execution.` };
    case 'execution.stopping':
    case 'execution.failed':
      return {
        about: correlationid,
        message: `The execution ended: ${String(data.code ?? data.errorCode)}.`,
      };
    default:
      return undefined;
  }
}

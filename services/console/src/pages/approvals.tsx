import { useCallback, useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { get, me } from '../api/client';
import { reached, useFeed } from '../api/shared';
import type { ApprovalSummary, FeedEvent, Page } from '../api/types';
import { permissions } from '../model/approval';
import type { Choice, Fate } from '../model/votes';
import { actionName } from '../model/words';
import { ApprovalCard } from '../parts/approval-card';
import { BulkVote } from '../parts/bulk-vote';
import { useShift } from '../parts/deputies';
import { Empty, Trouble, useLoad, useThrottled, Waiting } from '../parts/load';
import { countWaiting, waitingForMe } from '../parts/shell';
import { useLocation, withQuery } from '../router';
import { useStore } from '../store';

const PAGE = 100;
const PAGE_MAX = 500;

/** The events that open or close an approval, or change its details. */
const DECIDING =
  /\.execution\.(?:step\.(?:blocked|corrected)|approved|rejected|commented|caller\.reported|cancel\.requested|stopping|failed)$/;

export function Approvals() {
  const url = useLocation();
  const all = url.searchParams.has('all');
  const execution = url.searchParams.get('execution');
  const [count, setCount] = useState(PAGE);
  const query = { all: all || null, executionId: execution, limit: count };
  const { value, error, isLoading, reload } = useLoad(JSON.stringify(query), (signal) =>
    get<Page<ApprovalSummary>>('/v1/approvals', { ...query, atLeast: reached() }, signal),
  );
  const [items, setItems] = useState<ApprovalSummary[]>();
  const [fates, setFates] = useState<ReadonlyMap<string, Fate>>(new Map());
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const [choice, setChoice] = useState<Choice>();
  const heard = useRef(new Map<string, string>());
  const shownFor = useRef('');

  const setFate = useCallback((id: string, fate: Fate) => {
    setFates((before) => new Map(before).set(id, fate));
    countWaiting();
  }, []);

  // An item that is decided elsewhere stays where it is, and says so: nothing moves under the reader's hand.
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
    setFates((before) => {
      const after = new Map(before);
      for (const { approval, executionId, stepId } of items ?? []) {
        if (latest.has(approval.blockId) || after.has(approval.blockId) || value.nextCursor) continue;
        const words = heard.current.get(`${executionId} ${stepId}`) ?? heard.current.get(executionId);
        after.set(approval.blockId, {
          kind: 'elsewhere',
          words: words ?? 'This no longer waits for a vote.',
        });
      }
      return after;
    });
  }, [value]);

  const refresh = useThrottled(() => {
    reload();
    countWaiting();
  }, 700);
  // Steps come to a deputy and leave again without an event.
  const shift = useShift((value?.items ?? []).flatMap(({ approval }) => approval.deputies ?? []));
  const waiting = useStore(waitingForMe);
  useEffect(() => {
    if (value) refresh();
  }, [shift, waiting]);
  useFeed({
    take: (events) => {
      const deciding = events.filter(({ type }) => DECIDING.test(type));
      for (const event of deciding) {
        const told = decision(event);
        if (told) heard.current.set(told.about, told.words);
      }
      if (deciding.length > 0) refresh();
    },
    restart: (position) => {
      if (value && value.position !== position) refresh();
    },
  });

  const open = (items ?? []).filter(({ approval }) => !fates.has(approval.blockId));
  const chosen = open.filter(({ approval }) => selected.has(approval.blockId));
  const votable = open.filter((item) => permissions(item, me.value).canApprove);
  const toggle = (id: string) =>
    setSelected((before) => {
      const after = new Set(before);
      if (!after.delete(id)) after.add(id);
      return after;
    });
  const alike = useMemo(() => groups(items ?? []), [items]);
  return (
    <>
      <div class="page-head">
        <h1>Approvals</h1>
        <nav class="choice" aria-label="Whose">
          <a href={withQuery(url, { all: null })} aria-current={all ? undefined : 'true'}>
            For me
          </a>
          <a href={withQuery(url, { all: '1' })} aria-current={all ? 'true' : undefined}>
            For everybody
          </a>
        </nav>
        {execution && (
          <p>
            Of one execution. <a href={withQuery(url, { execution: null })}>Show all</a>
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
      {error !== undefined && !isLoading && <Trouble error={error} retry={reload} />}
      {!items && isLoading && <Waiting rows={4} />}
      {items?.length === 0 && (
        <Empty title="Nothing waits for you">
          {all
            ? 'No step of this workspace waits for a vote.'
            : 'A step that needs your vote appears here at once.'}
        </Empty>
      )}
      <div class="inbox">
        {alike.map((group) => (
          <section key={group.uses} class="inbox-group" aria-label={group.uses}>
            {group.items.map((item) => (
              <ApprovalCard
                key={item.approval.blockId}
                item={item}
                fate={fates.get(item.approval.blockId)}
                setFate={setFate}
                isSelected={selected.has(item.approval.blockId)}
                toggle={toggle}
                again={refresh}
              />
            ))}
          </section>
        ))}
      </div>
      {value?.nextCursor && count < PAGE_MAX && (
        <div class="more-rows">
          <span>
            {value.items.length} of {value.total}
          </span>
          <button type="button" onClick={() => setCount(Math.min(PAGE_MAX, count + PAGE))}>
            Show more
          </button>
        </div>
      )}
      {chosen.length > 0 && (
        <div class="selection" role="region" aria-label="Selected requests">
          <b>{chosen.length} selected</b>
          <button type="button" class="approve" onClick={() => setChoice('approve')}>
            Approve…
          </button>
          <button type="button" class="reject" onClick={() => setChoice('reject')}>
            Reject…
          </button>
          <button type="button" class="plain" onClick={() => setSelected(new Set())}>
            Clear
          </button>
        </div>
      )}
      {choice && (
        <BulkVote
          choice={choice}
          items={chosen}
          setFate={setFate}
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

/** Requests for the same action stand together, in the order of the first one. */
function groups(items: ApprovalSummary[]): { uses: string; items: ApprovalSummary[] }[] {
  const byUse = new Map<string, ApprovalSummary[]>();
  for (const item of items) {
    const uses = actionName(item.uses ?? '', item.action ?? '') || item.stepId;
    const those = byUse.get(uses);
    if (those) those.push(item);
    else byUse.set(uses, [item]);
  }
  return [...byUse].map(([uses, those]) => ({ uses, items: those }));
}

function decision({ type, data, correlationid }: FeedEvent): { about: string; words: string } | undefined {
  const by = (data.by as { id?: string } | undefined)?.id ?? 'Somebody';
  const step = `${correlationid} ${String(data.stepId)}`;
  switch (type.replace('controlPlane.', '')) {
    case 'execution.approved':
      return { about: step, words: `${by} approved this.` };
    case 'execution.rejected':
      return { about: step, words: `${by} rejected this.` };
    case 'execution.step.corrected':
      return { about: step, words: `${by} corrected the inputs, so this request is obsolete.` };
    case 'execution.cancel.requested':
      return { about: correlationid, words: `${by} cancelled the execution.` };
    case 'execution.stopping':
    case 'execution.failed':
      return { about: correlationid, words: `The execution ended: ${String(data.code ?? data.errorCode)}.` };
    default:
      return undefined;
  }
}

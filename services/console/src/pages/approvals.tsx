import { useEffect, useRef, useState } from 'preact/hooks';
import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { permissions } from '../model/approval';
import { type Group, idOf } from '../model/inbox';
import { listWarnings } from '../model/item-rows';
import { totalText } from '../model/totals';
import type { ApprovalOutcome, Choice } from '../model/votes';
import { ApprovalCard } from '../parts/approval-card';
import { ListCard } from '../parts/approval-list';
import { BulkVote } from '../parts/bulk-vote';
import { forgetInputs, useLoadedInputs } from '../parts/inputs';
import { EmptyState, ErrorState, Skeleton } from '../parts/load';
import { useInbox } from '../parts/use-inbox';
import { useFocusAfterRender, usePointerAnchor } from '../parts/use-vote-focus';
import { useLocation, withQuery } from '../router';

const PAGE = 100;
const PAGE_MAX = 500;

export function Approvals() {
  const url = useLocation();
  useEffect(() => forgetInputs, []);
  return <Inbox key={url.search} url={url} />;
}

function Inbox({ url }: { url: URL }) {
  const all = url.searchParams.has('all');
  const execution = url.searchParams.get('execution');
  const [count, setCount] = useState(execution ? PAGE_MAX : PAGE);
  const inbox = useInbox({ all: all || null, executionId: execution, limit: count });
  const { value, error, isLoading, reload, outcomes, recordOutcome, refresh } = inbox;
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const [bulk, setBulk] = useState<{ choice: Choice; ids: string[] }>();
  const element = useRef<HTMLDivElement>(null);
  const focus = useFocusAfterRender();
  const withInputs = useLoadedInputs();
  usePointerAnchor(inbox.groups);

  const groups = (inbox.groups ?? []).map((group) => group.map(withInputs) as Group);
  const open = groups.flat().filter((item) => !outcomes.has(idOf(item)));
  const votable = open.filter((item) => permissions(item, me.value).canApprove);
  const chosen = votable.filter((item) => selected.has(idOf(item)));
  const select = (items: ApprovalSummary[], isSelected: boolean) =>
    setSelected((before) => {
      const ids = items.map(idOf);
      return new Set(isSelected ? [...before, ...ids] : [...before].filter((id) => !ids.includes(id)));
    });
  const confirm = (choice: Choice, items: ApprovalSummary[]) => setBulk({ choice, ids: items.map(idOf) });
  // The focus moves to a heading, so that a repeated key press cannot start another vote.
  const focusNext = (id: string | undefined) =>
    focus(() => {
      const cards = [...(element.current?.children ?? [])];
      const at = groups.findIndex((group) => group.some((item) => idOf(item) === id));
      const next = [...cards.slice(at), ...cards].find((card) => card.querySelector('.vote-form'));
      return (next ?? cards[at])?.querySelector('h2');
    });
  const onOutcome = (id: string, outcome: ApprovalOutcome) => {
    recordOutcome(id, outcome);
    if (outcome.kind === 'counted') focusNext(id);
  };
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
        {groups.length > 0 && (
          <label class={votable.length > 1 ? 'check' : 'check concealed'}>
            <input
              type="checkbox"
              checked={chosen.length === votable.length}
              onChange={() => select(votable, chosen.length < votable.length)}
            />
            Select all {votable.length}
          </label>
        )}
      </div>
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!inbox.groups && isLoading && <Skeleton rows={4} />}
      {inbox.groups?.length === 0 && (
        <EmptyState title="No pending approvals">
          {all
            ? 'No steps in this workspace are awaiting approval.'
            : 'Steps that need your approval appear here automatically.'}
        </EmptyState>
      )}
      {value?.nextCursor && (
        <p class="table-rule">
          Not all pending approvals are loaded. Totals and votes cover only the loaded ones.
        </p>
      )}
      {inbox.withheld > 0 && (
        <button type="button" class="main new-requests" onClick={inbox.showLatest}>
          Show {inbox.withheld} new (not in the totals)
        </button>
      )}
      <div class="inbox" ref={element}>
        {groups.map((items) => {
          const id = idOf(items[0]);
          return items.length > 1 ? (
            <ListCard key={id} {...{ items, outcomes, selected, select, confirm, onOutcome, refresh }} />
          ) : (
            <ApprovalCard
              key={id}
              item={items[0]}
              outcome={outcomes.get(id)}
              isSelected={selected.has(id)}
              {...{ select, onOutcome, refresh }}
            />
          );
        })}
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
          <b class="vote-subject">
            {chosen.length} selected{totalText(chosen) && ` · ${totalText(chosen)}`}
          </b>
          <button type="button" class="approve" onClick={() => confirm('approve', chosen)}>
            Approve…
          </button>
          <button type="button" class="reject" onClick={() => confirm('reject', chosen)}>
            Reject…
          </button>
          <button type="button" class="plain" onClick={() => setSelected(new Set())}>
            Clear selection
          </button>
        </div>
      )}
      {bulk && (
        <BulkVote
          choice={bulk.choice}
          warnings={listWarnings(groups)}
          items={open.filter((item) => bulk.ids.includes(idOf(item)))}
          onOutcome={recordOutcome}
          close={(hasVoted) => {
            setBulk(undefined);
            if (hasVoted) focusNext(bulk.ids[0]);
            refresh();
          }}
        />
      )}
    </>
  );
}

import { useEffect, useState } from 'preact/hooks';
import { may, me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { permissions } from '../model/approval';
import { countOf } from '../model/count';
import { type Group, idOf } from '../model/inbox';
import { listWarnings } from '../model/item-rows';
import { totalText } from '../model/totals';
import type { ApprovalOutcome, Choice } from '../model/votes';
import { ApprovalCard } from '../parts/approval-card';
import { ListCard } from '../parts/approval-list';
import { BulkVote } from '../parts/bulk-vote';
import { ICONS } from '../parts/icon';
import { forgetInputs, useLoadedInputs } from '../parts/inputs';
import { EmptyState, ErrorState, Skeleton } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { useInbox } from '../parts/use-inbox';
import { useFocusAfterRender, usePointerAnchor } from '../parts/use-vote-focus';
import { WhoCan } from '../parts/who-can';
import { useLocation, withQuery } from '../router';
import { ExportApprovals } from './approvals/export';
import { NextRequest, RequestPane, UnlistedRequest } from './approvals/pane';
import { RequestRow } from './approvals/row';
import { useOpenRequest } from './approvals/use-open-request';
import '../styles/inbox.css';

const PAGE = 100;
const PAGE_MAX = 500;

export function Approvals() {
  const url = useLocation();
  const all = url.searchParams.has('all') || !may('execution.approve');
  const execution = url.searchParams.get('execution');
  useEffect(() => forgetInputs, []);
  return <Inbox key={`${all} ${execution}`} {...{ url, all, execution }} />;
}

interface Props {
  url: URL;
  /** Whether to include the requests that only others can vote on. */
  all: boolean;
  execution: string | null;
}

function Inbox({ url, all, execution }: Props) {
  const [count, setCount] = useState(execution ? PAGE_MAX : PAGE);
  const inbox = useInbox({ all: all || null, executionId: execution, limit: count });
  const { value, error, isLoading, reload, outcomes, recordOutcome, refresh } = inbox;
  const [selected, setSelected] = useState<ReadonlySet<string>>(new Set());
  const [bulk, setBulk] = useState<{ choice: Choice; ids: string[] }>();
  const focus = useFocusAfterRender();
  const withInputs = useLoadedInputs();
  usePointerAnchor(inbox.groups);

  const groups = (inbox.groups ?? []).map((group) => group.map(withInputs) as Group);
  const isPending = (item: ApprovalSummary) => !outcomes.has(idOf(item));
  const pending = groups.flat().filter(isPending);
  const votable = pending.filter((item) => permissions(item, me.value).canApprove);
  const chosen = votable.filter((item) => selected.has(idOf(item)));
  const { key, current, next, isReplacement, open } = useOpenRequest(url, groups, isPending);

  const select = (items: ApprovalSummary[], isSelected: boolean) =>
    setSelected((before) => {
      const ids = items.map(idOf);
      return new Set(isSelected ? [...before, ...ids] : [...before].filter((id) => !ids.includes(id)));
    });
  const confirm = (choice: Choice, items: ApprovalSummary[]) => setBulk({ choice, ids: items.map(idOf) });
  // A repeated key press can then open the next request, but cannot vote on it.
  const focusAfterVote = () =>
    focus(
      () =>
        document.querySelector<HTMLElement>('.next-request') ??
        document.querySelector<HTMLElement>('.request h2'),
    );
  const onOutcome = (id: string, outcome: ApprovalOutcome) => {
    recordOutcome(id, outcome);
    // After a lost race, the focus must not invite the approver to skip the explanation.
    if (outcome.kind === 'counted') focusAfterVote();
    else focus(() => document.querySelector<HTMLElement>('.request h2'));
  };
  const showLatest = () => {
    // The request in the URL may be a decided row, which leaves the list.
    const remaining = current?.find(isPending);
    if (remaining) open(remaining);
    inbox.showLatest();
  };

  const nextButton = next && <NextRequest isReplacement={isReplacement} open={() => open(next, 'details')} />;
  const isEmpty = inbox.groups?.length === 0;
  const others = !!value?.totalOfOthers && (
    <a href={withQuery(url, { all: '1' })}>
      Show {countOf(value.totalOfOthers, 'call')} waiting for other approvers
    </a>
  );
  return (
    <div class={key ? 'inbox has-request' : 'inbox'}>
      <section class="inbox-list" aria-label="Inbox">
        <PageHeader
          title="Inbox"
          actions={
            may('execution.approve') ? (
              <AudienceFilter url={url} all={all} />
            ) : (
              <WhoCan grant="execution.approve" to="vote" />
            )
          }
        />
        {execution && (
          <p class="inbox-note">
            Filtered to one request. <a href={withQuery(url, { execution: null })}>Clear filter</a>
          </p>
        )}
        {groups.length > 0 && (
          <div class="inbox-tools">
            {!may('execution.approve') ? (
              <span>{countOf(pending.length, 'call')} waiting</span>
            ) : (
              <label class="check">
                <input
                  type="checkbox"
                  disabled={votable.length === 0}
                  checked={chosen.length > 0 && chosen.length === votable.length}
                  onChange={() => select(votable, chosen.length < votable.length)}
                />
                Select all {votable.length || ''}
              </label>
            )}
            <span>{totalText(pending.filter(({ amountText }) => amountText))}</span>
          </div>
        )}
        <div class="inbox-rows">
          {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
          {!inbox.groups && isLoading && <Skeleton rows={6} />}
          {isEmpty && (
            <EmptyState
              title={others ? 'Nothing needs your approval' : 'No pending approvals'}
              icon={ICONS.check}
              action={others}
            >
              {all
                ? 'No calls in this workspace are waiting for approval.'
                : 'Calls that need your approval appear here automatically.'}
            </EmptyState>
          )}
          {groups.length > 0 && (
            <ul aria-label="Requests">
              {groups.map((items) => (
                <RequestRow
                  key={idOf(items[0])}
                  isCurrent={items === current}
                  {...{ url, items, outcomes, selected, select, open }}
                />
              ))}
            </ul>
          )}
          {groups.length > 0 && others && <p class="inbox-note">{others}</p>}
          {groups.length > 0 && <ExportApprovals all={all} executionId={execution} />}
          {value?.nextCursor && (
            <p class="inbox-note">
              Showing {value.items.length} of {value.total}. Totals and votes cover only these.
              {count < PAGE_MAX && (
                <button type="button" class="more" onClick={() => setCount(Math.min(PAGE_MAX, count + PAGE))}>
                  Show more
                </button>
              )}
            </p>
          )}
        </div>
      </section>
      {key && inbox.groups && (
        <RequestPane key={current ? idOf(current[0]) : key} url={url} item={current?.[0]}>
          {!current ? (
            <UnlistedRequest requestKey={key} next={nextButton} />
          ) : current.length > 1 ? (
            <ListCard
              items={current}
              next={nextButton}
              {...{ outcomes, selected, select, confirm, refresh }}
              onOutcome={recordOutcome}
            />
          ) : (
            <ApprovalCard
              item={current[0]}
              outcome={outcomes.get(idOf(current[0]))}
              next={nextButton}
              {...{ onOutcome, refresh }}
            />
          )}
        </RequestPane>
      )}
      {inbox.withheld > 0 && (
        <button type="button" class="main new-requests" onClick={showLatest}>
          Show {inbox.withheld} new (not in the totals)
        </button>
      )}
      {chosen.length > 0 && (
        <SelectionBar
          items={chosen}
          confirm={(choice) => confirm(choice, chosen)}
          clear={() => setSelected(new Set())}
        />
      )}
      {bulk && (
        <BulkVote
          choice={bulk.choice}
          warnings={listWarnings(groups)}
          items={pending.filter((item) => bulk.ids.includes(idOf(item)))}
          onOutcome={recordOutcome}
          close={(hasVoted) => {
            setBulk(undefined);
            if (hasVoted) focusAfterVote();
            refresh();
          }}
        />
      )}
    </div>
  );
}

function AudienceFilter({ url, all }: Pick<Props, 'url' | 'all'>) {
  return (
    <nav class="choice" aria-label="Filter by approver">
      <a href={withQuery(url, { all: null })} aria-current={all ? undefined : 'true'}>
        Assigned to me
      </a>
      <a href={withQuery(url, { all: '1' })} aria-current={all ? 'true' : undefined}>
        All approvals
      </a>
    </nav>
  );
}

interface SelectionProps {
  items: ApprovalSummary[];
  confirm: (choice: Choice) => void;
  clear: () => void;
}

function SelectionBar({ items, confirm, clear }: SelectionProps) {
  const total = totalText(items);
  return (
    <div class="selection" role="region" aria-label="Selected approvals">
      <b class="vote-subject">
        {items.length} selected{total && ` · ${total}`}
      </b>
      <button type="button" class="approve" onClick={() => confirm('approve')}>
        Approve…
      </button>
      <button type="button" class="reject" onClick={() => confirm('reject')}>
        Reject…
      </button>
      <button type="button" class="plain" onClick={clear}>
        Clear selection
      </button>
    </div>
  );
}

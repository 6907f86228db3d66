/** The steps of a `forEach` list in one table. Unlike the items of a batch, each has its own approval. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { noVoteReason, permissions, rejectionEffect } from '../model/approval';
import { itemCount, rowName } from '../model/batch';
import { type Group, idOf, warningSummary } from '../model/inbox';
import { listRows, listWarnings } from '../model/item-rows';
import { totalText } from '../model/totals';
import { type ApprovalOutcome, type Choice, outcomeLabel } from '../model/votes';
import { ApprovalCard, CardComment } from './approval-card';
import { Discussion, Notices, RequestContext } from './approval-details';
import { Consequences } from './approval-impact';
import { CallResult, useCall } from './approval-outcome';
import { Headline, Warnings } from './approval-summary';
import { ChooseVoter } from './choose-voter';
import { Dialog } from './dialog';
import { LoadInputs } from './inputs';
import { ItemTable } from './item-table';
import { WithRequestCalls } from './request-calls';

interface DetailsProps {
  items: Group;
  outcomes: ReadonlyMap<string, ApprovalOutcome>;
  /** Replaces the rows' warnings, if `items` is only part of a list. */
  warnings?: ReadonlyMap<string, string[]>;
  /** Renders the full card of a row. */
  card: (item: ApprovalSummary) => ComponentChildren;
  controls?: (item: ApprovalSummary) => ComponentChildren;
  decision?: ComponentChildren;
  children?: ComponentChildren;
}

export function ListDetails({ items, outcomes, warnings, card, controls, decision, children }: DetailsProps) {
  const [openedId, setOpenedId] = useState('');
  const byId = new Map(items.map((item) => [idOf(item), item]));
  const opened = byId.get(openedId);
  const pending = items.filter((item) => !outcomes.has(idOf(item)));
  const first = pending[0] ?? items[0];
  const rows = listRows(items, (id) => outcomeLabel(outcomes.get(id))).map((row) => ({
    ...row,
    warnings: warnings?.get(row.key) ?? row.warnings,
  }));
  return (
    <WithRequestCalls executionId={first.executionId} isEnabled={decision !== undefined}>
      <div class="approval-details">
        <Headline
          warnings={warningSummary(items, (id) => !outcomes.has(id))}
          item={first}
          list={pending.length > 0 ? pending : items}
          isOver={pending.length === 0}
        />
        {decision && (
          <div class={pending.length > 0 ? 'decision-bar pinned' : 'decision-bar'}>{decision}</div>
        )}
        <div class="request-body">
          <Notices item={first} />
          {controls && rejectionEffect(first) === 'stops_execution' && (
            <p class="table-rule">
              <b>Rejecting one row stops the entire request.</b> To run only some rows, select and approve
              them first.
            </p>
          )}
          <LoadInputs items={pending} />
          {items.some(({ inputsAreMasked }) => inputsAreMasked) && (
            <p class="cut">A vote also covers the masked values. Open a row to reveal them.</p>
          )}
          {first.inputs === undefined && <p class="cut">You do not have permission to view the inputs.</p>}
          <ItemTable
            rows={rows}
            definition={first.definition}
            open={({ key }) => setOpenedId(key)}
            controls={({ key }) => {
              const item = byId.get(key);
              return item && controls?.(item);
            }}
          />
          <RequestContext item={first} />
          <Consequences item={first} isList />
          <Discussion item={first}>{children}</Discussion>
        </div>
        {opened && (
          <Dialog title={rowName(opened.stepId)} close={() => setOpenedId('')}>
            <Warnings labels={rows.find(({ key }) => key === openedId)?.warnings ?? []} />
            {card(opened)}
            <div class="actions">
              <button type="button" onClick={() => setOpenedId('')}>
                Close
              </button>
            </div>
          </Dialog>
        )}
      </div>
    </WithRequestCalls>
  );
}

interface CardProps extends Pick<DetailsProps, 'items' | 'outcomes'> {
  selected: ReadonlySet<string>;
  select: (items: ApprovalSummary[], isSelected: boolean) => void;
  /** Opens the confirmation of a vote on `items`. */
  confirm: (choice: Choice, items: ApprovalSummary[]) => void;
  onOutcome: (id: string, outcome: ApprovalOutcome) => void;
  refresh: () => void;
  /** The control that leaves the list once it is decided. */
  next: ComponentChildren;
}

export function ListCard({
  items,
  outcomes,
  selected,
  select,
  confirm,
  onOutcome,
  refresh,
  next,
}: CardProps) {
  const pending = items.filter((item) => !outcomes.has(idOf(item)));
  const votable = pending.filter((item) => permissions(item, me.value).canApprove);
  const warnings = listWarnings([items]);
  const unflagged = votable.filter((item) => !warnings.get(idOf(item))?.length);
  const chosen = votable.filter((item) => selected.has(idOf(item)));
  const covered = chosen.length > 0 ? chosen : votable;
  const controls = (item: ApprovalSummary) => (
    <>
      {permissions(item, me.value).canReject && (
        <button
          type="button"
          class="reject"
          aria-label={`Reject ${rowName(item.stepId)}`}
          onClick={() => confirm('reject', [item])}
        >
          Reject
        </button>
      )}
      {votable.includes(item) && (
        <input
          type="checkbox"
          aria-label={`Select ${item.stepId} (${rowName(item.stepId)})`}
          checked={selected.has(idOf(item))}
          onChange={(event) => select([item], event.currentTarget.checked)}
        />
      )}
    </>
  );
  const decision =
    votable.length > 0 ? (
      <div class="vote-form">
        <button type="button" class="approve" data-key="a" onClick={() => confirm('approve', covered)}>
          Approve {itemCount(covered.length)}…
        </button>
        {unflagged.length > 0 && unflagged.length < votable.length && (
          <button
            type="button"
            onClick={() => {
              select(items, false);
              select(unflagged, true);
            }}
          >
            Select {unflagged.length} without warnings
          </button>
        )}
        <b class="vote-subject">{totalText(covered)}</b>
      </div>
    ) : (
      <>
        <div class="vote-outcome" role="status">
          <b>{pending.length > 0 ? 'Waiting for other approvers.' : 'No items are waiting for your vote.'}</b>
          {pending[0] && <p class="quiet">{noVoteReason(pending[0], me.value)}</p>}
          {pending.length === 0 && <ListResult item={items[0]} />}
        </div>
        {pending[0] && <ChooseVoter item={pending[0]} />}
        {next}
      </>
    );
  return (
    <ListDetails
      {...{ items, outcomes, controls, decision }}
      card={(item) => <ApprovalCard {...{ item, onOutcome, refresh }} outcome={outcomes.get(idOf(item))} />}
    >
      {pending.length > 0 && <CardComment item={items[0]} refresh={refresh} />}
    </ListDetails>
  );
}

/** The outcome of the list's execution. */
function ListResult({ item }: { item: ApprovalSummary }) {
  const summary = useCall(item.executionId, item.stepId).value?.summary;
  return summary ? <CallResult call={summary} /> : null;
}

import type { ComponentChildren } from 'preact';
import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { canComment, permissions } from '../model/approval';
import { describeApprovers } from '../model/labels';
import type { ApprovalOutcome } from '../model/votes';
import { ApprovalDetails } from './approval-details';
import { OutcomeNotice } from './approval-outcome';
import { CommentForm } from './comments';
import { Decision } from './decision';
import { Deputies } from './deputies';

interface Props {
  item: ApprovalSummary;
  outcome: ApprovalOutcome | undefined;
  onOutcome: (id: string, outcome: ApprovalOutcome) => void;
  refresh: () => void;
  /** The control that leaves the request once it is decided. */
  next?: ComponentChildren;
}

/** One request, with its vote buttons or its outcome. */
export function ApprovalCard({ item, outcome, onOutcome, refresh, next }: Props) {
  const { approval } = item;
  const decision = outcome ? (
    <>
      <OutcomeNotice item={item} outcome={outcome} />
      {next}
    </>
  ) : (
    <>
      <Decision item={item} onOutcome={onOutcome} refresh={refresh} />
      {!permissions(item, me.value).canApprove && (
        <p class="quiet">
          Waiting for {describeApprovers(approval.eligible, approval.quorum)}.<Deputies of={approval} />
        </p>
      )}
    </>
  );
  return (
    <ApprovalDetails
      item={item}
      refresh={outcome ? undefined : refresh}
      decision={decision}
      isOver={!!outcome}
    >
      {!outcome && <CardComment item={item} refresh={refresh} />}
    </ApprovalDetails>
  );
}

export function CardComment({ item, refresh }: Pick<Props, 'item' | 'refresh'>) {
  return canComment(me.value) ? <CommentForm id={item.executionId} refresh={refresh} /> : null;
}

import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { listedChanges, noVoteReason, permissions } from '../model/approval';
import type { Outcome } from '../model/votes';
import { ChooseVoter } from './choose-voter';
import { Correct } from './correct';
import { VoteForm } from './vote-form';

interface Props {
  item: ApprovalSummary;
  onOutcome: (id: string, outcome: Outcome) => void;
  refresh: () => void;
}

/** The actions that the viewer can take on a pending approval: approve, reject and correct. */
export function Decision({ item, onOutcome, refresh }: Props) {
  const { canApprove, canReject, isExcluded } = permissions(item, me.value);
  const canCorrect = item.inputs !== undefined && !item.approval.batch && !listedChanges(item);
  return (
    <>
      {isExcluded && (
        <p class="excluded">
          <b>You cannot approve this call because you requested it or wrote its inputs.</b> Another approver
          must review it.
          {canReject && ` You can still reject the call${canCorrect ? ' or correct its inputs' : ''}.`}
        </p>
      )}
      {!canReject && !isExcluded && <p class="quiet">{noVoteReason(item, me.value)}</p>}
      {!canApprove && <ChooseVoter item={item} />}
      {canReject && (
        <VoteForm {...{ item, canApprove, onOutcome, refresh }}>
          {canCorrect && <Correct item={item} refresh={refresh} />}
        </VoteForm>
      )}
    </>
  );
}

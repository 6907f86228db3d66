import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { permissions } from '../model/approval';
import type { Outcome } from '../model/votes';
import { Ballot } from './ballot';
import { Correct } from './correct';

interface Props {
  item: ApprovalSummary;
  setFate: (id: string, fate: Outcome) => void;
  again: () => void;
}

/** The actions that the viewer can take on a pending approval: approve, reject and correct. */
export function Decision({ item, setFate, again }: Props) {
  const { canApprove, canReject, isExcluded } = permissions(item, me.value);
  return (
    <>
      {isExcluded && (
        <p class="excluded">
          <b>You cannot approve this step because you wrote or changed its inputs.</b> Another approver must
          review them.{canReject && ' You can still reject the step or correct its inputs.'}
        </p>
      )}
      {canReject && (
        <Ballot {...{ item, canApprove, setFate, again }}>
          {item.inputs !== undefined && <Correct item={item} again={again} />}
        </Ballot>
      )}
    </>
  );
}

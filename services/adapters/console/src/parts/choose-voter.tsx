import { useState } from 'preact/hooks';
import { errorMessage, me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { chooseVoter, listVoters } from '../api/voters';
import { couldApprove } from '../model/approval';
import { useLoad } from './load';

/** Offers the owner of a local control plane each approver who could vote on a call. */
export function ChooseVoter({ item }: { item: ApprovalSummary }) {
  const { value: all = [] } = useLoad('voters', listVoters);
  const [failure, setFailure] = useState('');
  const voters = all.filter((voter) => voter.id !== me.value?.id && couldApprove(item, voter));
  if (voters.length === 0) return null;
  return (
    <div class="vote-form">
      {voters.map(({ id }) => (
        <button
          key={id}
          type="button"
          class="main"
          onClick={() => chooseVoter(id).catch((error) => setFailure(errorMessage(error)))}
        >
          Continue as {id}
        </button>
      ))}
      {failure && <p role="alert">{failure}</p>}
    </div>
  );
}

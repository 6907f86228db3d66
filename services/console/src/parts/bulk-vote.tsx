import { useState } from 'preact/hooks';
import type { ApprovalSummary } from '../api/types';
import { actionName } from '../model/labels';
import { totals } from '../model/totals';
import { type ApprovalOutcome, type Choice, type Outcome, vote } from '../model/votes';
import { ApprovalDetails } from './approval-details';
import { Dialog } from './dialog';
import { Risk } from './status-icon';
import { Line } from './untrusted-text';

interface Props {
  choice: Choice;
  items: ApprovalSummary[];
  onOutcome: (id: string, outcome: ApprovalOutcome) => void;
  close: () => void;
}

/** Casts the same vote on several approvals, after displaying the details of each. */
export function BulkVote({ choice, items, onOutcome, close }: Props) {
  // The list is fixed when the dialog opens.
  const [snapshot] = useState(items);
  // The details stay current, so that a new comment appears before the vote.
  const latest = new Map(items.map((item) => [item.approval.blockId, item]));
  const [note, setNote] = useState('');
  const [outcomes, setOutcomes] = useState<Outcome[]>();
  const isApproval = choice === 'approve';
  const verb = isApproval ? 'Approve' : 'Reject';
  const stepCount = snapshot.length === 1 ? '1 step' : `${snapshot.length} steps`;
  const run = async (event: Event) => {
    event.preventDefault();
    if (outcomes) return;
    const results: Outcome[] = [];
    setOutcomes([]);
    for (const item of snapshot) {
      const outcome = await vote(item, choice, note);
      results.push(outcome);
      if (outcome.kind !== 'refused') onOutcome(item.approval.blockId, outcome);
      setOutcomes([...results]);
    }
  };
  const amounts = snapshot.flatMap((item) => (latest.get(item.approval.blockId) ?? item).amountText ?? []);
  const sums = totals(amounts);
  const counted = outcomes?.filter(({ kind }) => kind === 'counted').length ?? 0;
  const isFinished = outcomes?.length === snapshot.length;
  return (
    <Dialog
      title={isFinished ? `${counted} of ${snapshot.length} votes recorded` : `${verb} ${stepCount}?`}
      close={close}
    >
      <form onSubmit={run}>
        {snapshot.length > 1 && sums.length > 0 && (
          <p>
            Total: <b>{sums.join(' + ')}</b>
            {amounts.length < snapshot.length &&
              ` (no amount is known for ${snapshot.length - amounts.length} of the requests)`}
          </p>
        )}
        {!isApproval && !outcomes && (
          <p>
            Rejecting a step stops its entire execution, including other steps that are waiting for approval.
            A single batch item that has not run is dropped instead.
          </p>
        )}
        <ul class="several" tabIndex={0} aria-label="Requests">
          {snapshot.map((item, index) => {
            const outcome = outcomes?.[index];
            return (
              <li key={item.approval.blockId}>
                <header>
                  <b>
                    <bdi>{item.stepId}</bdi>
                  </b>
                  <code>{actionName(item.uses ?? '', item.action ?? '')}</code>
                  <Risk tier={item.riskTier} />
                  {outcome && <em>{outcome.kind === 'counted' ? 'Recorded' : outcome.message}</em>}
                </header>
                {outcomes ? (
                  <p>
                    <Line text={item.text ?? ''} /> <b class="amount">{item.amountText}</b>
                  </p>
                ) : (
                  <ApprovalDetails item={latest.get(item.approval.blockId) ?? item} />
                )}
              </li>
            );
          })}
        </ul>
        {outcomes ? (
          <progress max={snapshot.length} value={outcomes.length} aria-label="Progress" />
        ) : (
          <label class="field">
            {isApproval ? 'Note for all selected steps (optional)' : 'Reason for rejection'}
            <input
              value={note}
              maxLength={1000}
              required={!isApproval}
              onInput={(event) => setNote(event.currentTarget.value)}
            />
          </label>
        )}
        <div class="actions">
          <button type="button" onClick={close}>
            {isFinished ? 'Done' : 'Back'}
          </button>
          {!outcomes && (
            <button type="submit" class={choice}>
              {verb} {stepCount}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}

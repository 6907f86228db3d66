import { useState } from 'preact/hooks';
import type { ApprovalSummary } from '../api/types';
import { totals } from '../model/totals';
import { type Choice, type Fate, type Outcome, vote } from '../model/votes';
import { actionName } from '../model/words';
import { ApprovalDetails } from './approval-details';
import { Dialog } from './dialog';
import { Line } from './said';
import { Risk } from './signal';

interface Props {
  choice: Choice;
  items: ApprovalSummary[];
  setFate: (id: string, fate: Fate) => void;
  close: () => void;
}

/** Casts the same vote on several approvals, after displaying the details of each. */
export function BulkVote({ choice, items, setFate, close }: Props) {
  // The list stays as it was when the dialog opened.
  const [asked] = useState(items);
  // The details stay current, so that a new comment appears before the vote.
  const latest = new Map(items.map((item) => [item.approval.blockId, item]));
  const [note, setNote] = useState('');
  const [outcomes, setOutcomes] = useState<Outcome[]>();
  const isApproval = choice === 'approve';
  const word = isApproval ? 'Approve' : 'Reject';
  const run = async (event: Event) => {
    event.preventDefault();
    if (outcomes) return;
    const told: Outcome[] = [];
    setOutcomes([]);
    for (const item of asked) {
      const outcome = await vote(item, choice, note);
      told.push(outcome);
      if (outcome.kind !== 'refused') setFate(item.approval.blockId, outcome);
      setOutcomes([...told]);
    }
  };
  const amounts = asked.flatMap((item) => item.amountText ?? []);
  const sums = totals(amounts);
  const counted = outcomes?.filter(({ kind }) => kind === 'counted').length ?? 0;
  const isOver = outcomes?.length === asked.length;
  return (
    <Dialog
      title={isOver ? `${counted} of ${asked.length} votes counted` : `${word} ${asked.length}?`}
      close={close}
    >
      <form onSubmit={run}>
        {asked.length > 1 && sums.length > 0 && (
          <p>
            Total: <b>{sums.join(' + ')}</b>
            {amounts.length < asked.length &&
              ` (no amount is known for ${asked.length - amounts.length} of the requests)`}
          </p>
        )}
        {!isApproval && !outcomes && (
          <p>
            Rejecting a step stops its entire execution, including other steps that are waiting for approval.
          </p>
        )}
        <ul class="several" tabIndex={0} aria-label="Requests">
          {asked.map((item, index) => {
            const outcome = outcomes?.[index];
            return (
              <li key={item.approval.blockId}>
                <header>
                  <b>
                    <bdi>{item.stepId}</bdi>
                  </b>
                  <code>{actionName(item.uses ?? '', item.action ?? '')}</code>
                  <Risk tier={item.riskTier} />
                  {outcome && <em>{outcome.kind === 'counted' ? 'Counted' : outcome.words}</em>}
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
          <progress max={asked.length} value={outcomes.length} aria-label="Progress" />
        ) : (
          <label class="field">
            {isApproval ? 'A note for all of them, if you like' : 'Why not?'}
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
            {isOver ? 'Done' : 'Back'}
          </button>
          {!outcomes && (
            <button type="submit" class={choice}>
              {word} {asked.length}
            </button>
          )}
        </div>
      </form>
    </Dialog>
  );
}

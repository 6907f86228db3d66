import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { me } from '../api/client';
import type { ApprovalSummary, StandingRequest } from '../api/types';
import { itemCount } from '../model/batch';
import { type Choice, type Outcome, vote } from '../model/votes';
import { StandingTerms } from './standing-terms';

/** Keeps a draft note across a sign-in or a page reload. */
function useNote(id: string): [string, (text: string) => void] {
  const name = `note ${me.value?.workspace} ${id}`;
  const [note, setNote] = useState(() => sessionStorage.getItem(name) ?? '');
  return [
    note,
    (text) => {
      setNote(text);
      if (text) sessionStorage.setItem(name, text);
      else sessionStorage.removeItem(name);
    },
  ];
}

interface Props {
  item: ApprovalSummary;
  onOutcome: (id: string, outcome: Outcome) => void;
  refresh: () => void;
  canApprove: boolean;
  /** Additional actions, displayed until the viewer chooses a vote. */
  children?: ComponentChildren;
}

/** Casts a vote. It requires a confirmation, to prevent accidental votes. */
export function VoteForm({ item, canApprove, onOutcome, refresh, children }: Props) {
  const id = item.approval.blockId;
  const [note, setNote] = useNote(id);
  const [choice, setChoice] = useState<Choice>();
  const [terms, setTerms] = useState<StandingRequest>();
  const [failure, setFailure] = useState('');
  const [isBusy, setBusy] = useState(false);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), [choice]);
  const back = () => {
    setChoice(undefined);
    setTerms(undefined);
  };
  if (!choice) {
    return (
      <div class="vote-form">
        {canApprove && (
          <button type="button" class="approve" data-key="a" onClick={() => setChoice('approve')}>
            Approve
          </button>
        )}
        <button type="button" class="reject" data-key="r" onClick={() => setChoice('reject')}>
          Reject
        </button>
        {children}
      </div>
    );
  }
  const send = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    setBusy(true);
    setFailure('');
    const outcome = await vote(item, choice, note, item.standing ? terms : undefined);
    setBusy(false);
    if (outcome.kind === 'refused') {
      setFailure(outcome.message);
      return;
    }
    setNote('');
    onOutcome(id, outcome);
    refresh();
  };
  const isApproval = choice === 'approve';
  const { batch } = item.approval;
  const approveLabel = batch ? `Approve ${itemCount(batch.remaining)}` : 'Confirm approval';
  // Rejecting a batch item usually only drops it, and an approval does not report whether its step is an item.
  const rejectLabel = !batch && /-\d+$/.test(item.stepId) ? 'Confirm rejection' : 'Reject and stop run';
  return (
    <form class="vote-form" onSubmit={send} onKeyDown={(event) => event.key === 'Escape' && back()}>
      {isApproval && item.standing && (
        <StandingTerms inputs={item.standing.vary} terms={terms} onChange={setTerms} />
      )}
      <input
        ref={field}
        value={note}
        maxLength={1000}
        aria-label={isApproval ? 'Note' : 'Reason'}
        placeholder={isApproval ? 'Note (optional)' : 'Reason for rejection'}
        required={!isApproval}
        onInput={(event) => setNote(event.currentTarget.value)}
      />
      <button type="submit" class={choice} disabled={isBusy || (!isApproval && !note.trim())}>
        {isBusy ? 'Submitting…' : isApproval ? approveLabel : rejectLabel}
      </button>
      <button type="button" class="plain" onClick={back}>
        Back
      </button>
      {failure && <p role="alert">{failure}</p>}
    </form>
  );
}

import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ApprovalSummary } from '../api/types';
import { type Choice, type Outcome, vote } from '../model/votes';

/** A note outlives a sign-in or a reload of the page. */
function useNote(id: string): [string, (text: string) => void] {
  const name = `note ${id}`;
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

interface BallotProps {
  item: ApprovalSummary;
  setFate: (id: string, fate: Outcome) => void;
  again: () => void;
  canApprove: boolean;
  /** Additional actions, displayed until the viewer chooses a vote. */
  children?: ComponentChildren;
}

/** Two steps to a vote, so that no slip of the hand is one. */
export function Ballot({ item, canApprove, setFate, again, children }: BallotProps) {
  const id = item.approval.blockId;
  const [note, setNote] = useNote(id);
  const [choice, setChoice] = useState<Choice>();
  const [trouble, setTrouble] = useState('');
  const [isBusy, setBusy] = useState(false);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), [choice]);
  if (!choice) {
    return (
      <div class="ballot">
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
    setTrouble('');
    const outcome = await vote(item, choice, note);
    setBusy(false);
    if (outcome.kind === 'refused') {
      setTrouble(outcome.words);
      return;
    }
    setNote('');
    setFate(id, outcome);
    again();
  };
  const isApproval = choice === 'approve';
  return (
    <form
      class="ballot"
      onSubmit={send}
      onKeyDown={(event) => event.key === 'Escape' && setChoice(undefined)}
    >
      <input
        ref={field}
        value={note}
        maxLength={1000}
        aria-label={isApproval ? 'Note' : 'Reason'}
        placeholder={isApproval ? 'A note, if you like' : 'Why not?'}
        required={!isApproval}
        onInput={(event) => setNote(event.currentTarget.value)}
      />
      <button type="submit" class={choice} disabled={isBusy || (!isApproval && !note.trim())}>
        {isBusy ? 'Sending…' : isApproval ? 'Approve exactly this' : 'Reject, and end the run'}
      </button>
      <button type="button" class="plain" onClick={() => setChoice(undefined)}>
        Back
      </button>
      {trouble && <p role="alert">{trouble}</p>}
    </form>
  );
}

import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { me } from '../api/client';
import type { ApprovalSummary, StandingRequest } from '../api/types';
import { reviewKey, stopsOthers } from '../model/approval';
import { itemCount } from '../model/batch';
import { targetsOf } from '../model/input-fields';
import { localAmount } from '../model/totals';
import { type Choice, type Outcome, vote } from '../model/votes';
import { RejectionText } from './approval-impact';
import { isTruncated } from './inputs';
import { useRequestCalls } from './request-calls';
import { StandingTerms } from './standing-terms';
import { Line } from './untrusted-text';
import { useSubmit } from './use-submit';
import { ignoreRepeats, useFocusAfterRender } from './use-vote-focus';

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
  // The confirmation applies to the request as it was when the viewer chose a vote.
  const [chosen, setChosen] = useState<{ choice: Choice; item: ApprovalSummary }>();
  const [terms, setTerms] = useState<StandingRequest>();
  const calls = useRequestCalls();
  const field = useRef<HTMLInputElement>(null);
  const buttons = useRef<HTMLDivElement>(null);
  const focus = useFocusAfterRender();
  useEffect(() => {
    // On a touch screen, the keyboard for an optional note would cover the request.
    const skipsNote = chosen?.choice === 'approve' && matchMedia('(pointer: coarse)').matches;
    (skipsNote ? field.current?.form : field.current)?.focus({
      preventScroll: item.approval.batch !== undefined,
    });
  }, [chosen]);
  const { submit, isBusy, failure } = useSubmit(async () => {
    if (!chosen) return;
    const outcome = await vote(chosen.item, chosen.choice, note, item.standing ? terms : undefined);
    if (outcome.kind === 'refused') throw new Error(outcome.message);
    setNote('');
    onOutcome(id, outcome);
    refresh();
  });
  const back = () => {
    setChosen(undefined);
    setTerms(undefined);
    focus(() => buttons.current?.querySelector('button:enabled'));
  };
  const { batch } = (chosen?.item ?? item).approval;
  if (!chosen) {
    return (
      <div class="vote-form" ref={buttons} {...ignoreRepeats}>
        {canApprove && (
          <button
            type="button"
            class="approve"
            data-key="a"
            disabled={isTruncated(item)}
            onClick={() => setChosen({ choice: 'approve', item })}
          >
            Approve
          </button>
        )}
        <button
          type="button"
          class="reject"
          data-key="r"
          onClick={() => setChosen({ choice: 'reject', item })}
        >
          {batch ? 'Reject all' : 'Reject'}
        </button>
        {children}
        {batch && <Subject item={item} />}
        {canApprove && !batch && isTruncated(item) && (
          <p class="quiet">Select “Show full inputs” below before you approve.</p>
        )}
      </div>
    );
  }
  const isApproval = chosen.choice === 'approve';
  const isStale = isApproval && !isBusy && reviewKey(chosen.item) !== reviewKey(item);
  const approveLabel = batch ? `Approve ${itemCount(batch.remaining)}` : 'Confirm approval';
  const rejectLabel = stopsOthers(item, calls) ? 'Reject and stop request' : 'Confirm rejection';
  return (
    <form
      class="vote-form"
      tabIndex={-1}
      aria-label="Confirm your vote"
      onSubmit={submit}
      onKeyDown={(event) => event.key === 'Escape' && back()}
      {...ignoreRepeats}
    >
      {isStale && <p role="alert">This request has changed. Select Back, and review it again.</p>}
      {isApproval && item.standing && <StandingTerms item={item} terms={terms} onChange={setTerms} />}
      {isApproval ? (
        <Subject item={chosen.item} />
      ) : (
        <p>
          <RejectionText item={item} /> The requester gets your reason, also in a chat’s thread.
        </p>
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
      <button type="button" class="plain" onClick={back}>
        Back
      </button>
      <button
        type="submit"
        class={chosen.choice}
        disabled={isBusy || isStale || (!isApproval && !note.trim())}
      >
        {isBusy ? 'Submitting…' : isApproval ? approveLabel : rejectLabel}
      </button>
      {failure && <p role="alert">{failure}</p>}
    </form>
  );
}

/** Repeats the amount and the recipient next to the button, because the title may be out of view or omit them. */
function Subject({ item }: { item: ApprovalSummary }) {
  const { batch } = item.approval;
  if (!batch && !item.amountText) return null;
  const recipients = batch
    ? []
    : targetsOf(item.inputs, item.definition).filter(({ isRecipient }) => isRecipient);
  return (
    <span class="vote-subject">
      <b>{localAmount(item.amountText)}</b>
      {batch && item.amountText && ' · '}
      {batch && itemCount(batch.remaining)}
      {recipients.length > 0 && (
        <>
          {' '}
          to{' '}
          <q>
            <Line text={recipients.map(({ text }) => text).join(', ')} />
          </q>
        </>
      )}
    </span>
  );
}

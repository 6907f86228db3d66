import { useEffect, useState } from 'preact/hooks';
import type { ApprovalSummary } from '../api/types';
import { rejectionText, reviewKey, stopsOthers, warningsOf } from '../model/approval';
import { type Group, groupsOf, idOf, warningSummary } from '../model/inbox';
import { groupBy, natural } from '../model/item-rows';
import { totalText } from '../model/totals';
import { type ApprovalOutcome, type Choice, type Outcome, vote } from '../model/votes';
import { ApprovalDetails } from './approval-details';
import { RejectionText } from './approval-impact';
import { ListDetails } from './approval-list';
import { OutcomeNotice } from './approval-outcome';
import { RequestTitle, Warnings } from './approval-summary';
import { Dialog } from './dialog';
import { isTruncated, useLoadedInputs } from './inputs';
import { useSubmit } from './use-submit';
import { ignoreRepeats } from './use-vote-focus';

interface Props {
  choice: Choice;
  /** The current state of the chosen approvals that are still pending. */
  items: ApprovalSummary[];
  /** The warnings of list rows by block ID, which depend on the rows that were not chosen too. */
  warnings: ReadonlyMap<string, string[]>;
  onOutcome: (id: string, outcome: ApprovalOutcome) => void;
  close: (hasVoted: boolean) => void;
}

/** Differs between approvals whose rejections have different consequences. */
const rejectionKey = (item: ApprovalSummary) =>
  [
    rejectionText(item, undefined),
    item.impact?.compensations.map(({ stepId, uses }) => `${stepId} ${uses}`),
  ].join();

/** Casts the same vote on several approvals. What it displays changes only on request. */
export function BulkVote({ choice, items, warnings, onOutcome, close }: Props) {
  const [snapshot, setSnapshot] = useState(items);
  // Each step can start as soon as it has its vote, so vote in the order of the list.
  const shown = groupsOf(snapshot.map(useLoadedInputs())).flatMap((group) =>
    group.sort((a, b) => natural.compare(a.stepId, b.stepId)),
  );
  const [note, setNote] = useState('');
  const [outcomes, setOutcomes] = useState<Outcome[]>();
  const isApproval = choice === 'approve';
  const label = `${isApproval ? 'Approve' : 'Reject'} ${shown.length === 1 ? '1 call' : `${shown.length} calls`}`;
  const versionOf = (all: ApprovalSummary[]) =>
    all.map((item) => reviewKey(item) + (isApproval ? '' : rejectionKey(item))).join();
  const isStale = versionOf(items) !== versionOf(snapshot);
  const needsInputs = isApproval && shown.some(isTruncated);
  const { submit, isBusy } = useSubmit(async () => {
    const results: Outcome[] = [];
    setOutcomes([]);
    for (const item of shown) {
      const outcome = await vote(item, choice, note);
      results.push(outcome);
      if (outcome.kind !== 'refused') onOutcome(idOf(item), outcome);
      setOutcomes([...results]);
    }
  });
  useEffect(() => {
    if (!isBusy) return;
    const confirmLeaving = (event: Event) => event.preventDefault();
    window.addEventListener('beforeunload', confirmLeaving);
    return () => window.removeEventListener('beforeunload', confirmLeaving);
  }, [isBusy]);
  const leave = () => !isBusy && close(outcomes !== undefined);
  if (outcomes) {
    const counted = shown.filter((_, index) => outcomes[index]?.kind === 'counted');
    return (
      <Dialog title={`${counted.length} of ${shown.length} votes recorded`} close={leave}>
        <progress max={shown.length} value={outcomes.length} aria-label="Progress" />
        {isBusy && <p>Keep this page open. If you leave, the remaining calls stay pending.</p>}
        {totalText(counted) && (
          <p>
            You {isApproval ? 'approved' : 'rejected'} <b>{totalText(counted)}</b>.
          </p>
        )}
        <ul class="rejections" aria-live="polite">
          {shown.map((item, index) => {
            const outcome = outcomes[index];
            if (!outcome || outcome.kind === 'counted') return null;
            return (
              <li key={idOf(item)}>
                <RequestTitle item={item} />
                <OutcomeNotice item={item} outcome={outcome} />
              </li>
            );
          })}
        </ul>
        <div class="actions">
          <button type="button" ref={(button) => button?.focus()} disabled={isBusy} onClick={leave}>
            Done
          </button>
        </div>
      </Dialog>
    );
  }
  const groups = groupsOf(shown);
  const stops = !isApproval && shown.some((item) => stopsOthers(item, undefined));
  return (
    <Dialog title={`${label}?`} close={leave}>
      {/* Takes the initial focus, which would otherwise scroll the warning out of view. */}
      <div class="bulk-intro" tabIndex={-1} autofocus>
        {!isApproval &&
          groupBy(shown, rejectionKey).map(([item]) => (
            <p key={idOf(item)} class="note note-failed">
              <RejectionText item={item} />
            </p>
          ))}
      </div>
      {groups.length > 1 && <Overview groups={groups} />}
      <ul class="several" tabIndex={0} aria-label="Requests">
        {groups.map((group) => (
          <li key={idOf(group[0])}>
            {group.length > 1 ? (
              <ListDetails
                items={group}
                warnings={warnings}
                outcomes={new Map()}
                card={(item) => <ApprovalDetails item={item} />}
              />
            ) : (
              <>
                <Warnings
                  labels={(warnings.get(idOf(group[0])) ?? []).filter(
                    (label) => !warningsOf(group[0]).includes(label),
                  )}
                />
                <ApprovalDetails item={group[0]} />
              </>
            )}
          </li>
        ))}
      </ul>
      <form class="vote-form bulk-bar" onSubmit={submit} {...ignoreRepeats}>
        {isStale && (
          <p role="alert">
            These requests have changed or were decided.
            {items.length > 0 && (
              <button type="button" class="more" onClick={() => setSnapshot(items)}>
                Show current requests
              </button>
            )}
          </p>
        )}
        {needsInputs && <p role="alert">Select “Show full inputs” above before you approve.</p>}
        {totalText(shown) && <b class="vote-subject">Total: {totalText(shown)}</b>}
        <input
          value={note}
          maxLength={1000}
          required={!isApproval}
          aria-label={isApproval ? 'Note' : 'Reason'}
          placeholder={isApproval ? 'Note (optional)' : 'Reason for rejection'}
          onInput={(event) => setNote(event.currentTarget.value)}
        />
        <button type="button" onClick={leave}>
          Back
        </button>
        <button
          type="submit"
          class={choice}
          disabled={isStale || needsInputs || (!isApproval && !note.trim())}
        >
          {label}
          {stops && ' and stop request'}
        </button>
      </form>
    </Dialog>
  );
}

/** Lists everything that the vote covers on one screen, above the full details. */
function Overview({ groups }: { groups: Group[] }) {
  return (
    <ul class="bulk-overview" aria-label="Overview">
      {groups.map((group) => (
        <li key={idOf(group[0])}>
          <RequestTitle item={group[0]} list={group} />
          <Warnings labels={warningSummary(group)} />
        </li>
      ))}
    </ul>
  );
}

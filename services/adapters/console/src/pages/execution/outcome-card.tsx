import { mayReview } from '../../api/client';
import type { CallSummary, ExecutionRecord } from '../../api/types';
import { callLink, needsReason, OUTCOME_TONES } from '../../model/call';
import { hasEnded } from '../../model/history';
import { CallReason, CallTitle } from '../../parts/call';
import { Disconnected } from '../../parts/disconnected';
import { ExecutionActions } from '../../parts/execution-actions';
import { StatusIcon } from '../../parts/status-icon';
import { Message, UntrustedText } from '../../parts/untrusted-text';

interface Props {
  record: ExecutionRecord;
  summary: CallSummary;
  calls: CallSummary[];
  /** The call that the page leads with, if it is not the one that `summary` describes. */
  linked: CallSummary | undefined;
  stepId: string | undefined;
  refresh: () => void;
}

/** The outcome, the deciding reason and the safe next action, each stated once. */
export function OutcomeCard({ record, summary, calls, linked, stepId, refresh }: Props) {
  const call = linked ?? summary;
  const tone = OUTCOME_TONES[call.outcome];
  const approvals = record.steps?.filter((one) => one.approval) ?? [];
  // The approval below this card has the reason and the voting controls.
  const showsApproval =
    call.outcome === 'waiting' && mayReview() && approvals.some(({ id }) => id === stepId);
  return (
    <section class={`verdict verdict-${tone}`} aria-label="Outcome">
      <StatusIcon tone={tone} size={24} />
      <div class="verdict-text">
        <p class="verdict-outcome" role="status">
          <UntrustedText text={call.outcomeText} />
        </p>
        {!showsApproval && (
          <CallReason call={call}>
            {call.next && (
              <p class="verdict-next">
                <b>What to do:</b> <Message text={call.next.text} />
              </p>
            )}
          </CallReason>
        )}
        {!showsApproval && call.account && (
          <p>
            With <UntrustedText text={call.account} />
          </p>
        )}
        {linked && needsReason(summary) && (
          <p>
            In the same request:{' '}
            <a href={callLink(record.executionId)}>
              <CallTitle call={summary} />
            </a>{' '}
            · <UntrustedText text={summary.outcomeText} />
          </p>
        )}
        {!showsApproval && !hasEnded(record.status) && <Disconnected at={record.callerDisconnectedAt} />}
      </div>
      <ExecutionActions {...{ record, summary, calls, stepId, refresh }} next={call.next?.action}>
        {approvals.length > 1 && mayReview() && (
          <a class="button" href={`/approvals?all=1&execution=${record.executionId}`}>
            Review {approvals.length} requests
          </a>
        )}
      </ExecutionActions>
    </section>
  );
}

import type { ComponentChildren } from 'preact';
import type { Activity } from '../../api/activity';
import type { CallSummary } from '../../api/types';
import { callLink, summaryOf } from '../../model/call';
import { createdAt, largestPayments, needsAttention } from '../../model/story';
import { CallOutcome, CallTitle, Money } from '../call';
import { Timestamp } from '../time';

const PAYMENTS_PER_CURRENCY = 3;
const ATTENTION_MAX = 5;
const URGENCY = ['unknown', 'waiting', 'failed'];

/** The calls that a reader looks for first: the largest payments, and those that someone must act on. */
export function Highlights({ executions, isPartial }: { executions: Activity[]; isPartial: boolean }) {
  const payments = largestPayments(executions, PAYMENTS_PER_CURRENCY);
  const urgency = (one: Activity) => URGENCY.indexOf(summaryOf(one).outcome);
  const open = executions
    .filter((one) => needsAttention(summaryOf(one)))
    .sort((a, b) => urgency(a) - urgency(b));
  if (payments.length === 0 && open.length === 0) return null;
  return (
    <div class="highlights">
      {payments.length > 0 && (
        <Highlight title={isPartial ? 'Largest payments loaded' : 'Largest payments'}>
          {payments.map(({ call, execution, paid }) => (
            <li key={`${execution.executionId} ${call.stepId} ${paid.currency}`}>
              <p class="highlight-head">
                <Money amount={paid} />
                <Timestamp at={+createdAt(execution)} />
              </p>
              <a href={callLink(execution.executionId, execution.calls && call.stepId)}>
                <CallTitle call={call} />
              </a>
              <p>{approvalOf(call)}</p>
            </li>
          ))}
        </Highlight>
      )}
      {open.length > 0 && (
        <Highlight title="Need attention">
          {open.slice(0, ATTENTION_MAX).map((execution) => (
            <li key={execution.executionId}>
              <a href={callLink(execution.executionId)}>
                <CallTitle call={summaryOf(execution)} />
              </a>
              <CallOutcome call={summaryOf(execution)} />
            </li>
          ))}
          {open.length > ATTENTION_MAX && (
            <li class="quiet">and {(open.length - ATTENTION_MAX).toLocaleString('en')} more</li>
          )}
        </Highlight>
      )}
    </div>
  );
}

function approvalOf({ approvedBy = [], trial, confirmation }: CallSummary) {
  if (confirmation?.isConfirmed)
    return `Confirmed by the end user, as reported by ${confirmation.reportedBy}`;
  if (approvedBy.length === 0)
    return trial ? 'Not approved: it ran in trial mode' : 'Allowed without approval';
  return (
    <>
      Approved by <b>{approvedBy.join(' and ')}</b>
    </>
  );
}

function Highlight({ title, children }: { title: string; children: ComponentChildren }) {
  return (
    <section aria-label={title}>
      <h2>{title}</h2>
      <ol>{children}</ol>
    </section>
  );
}

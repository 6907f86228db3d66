import type { ComponentChildren } from 'preact';
import { may } from '../api/client';
import type { CallSummary, Sentence } from '../api/types';
import { rowName } from '../model/batch';
import { agentLink, OUTCOME_TONES } from '../model/call';
import { countOf } from '../model/count';
import { formatMoney, type MoneyValue } from '../model/money';
import { StatusIcon } from './status-icon';
import { CodeText, Message, UntrustedText } from './untrusted-text';

export function Money({ amount }: { amount: MoneyValue }) {
  return <span class="money">{formatMoney(amount)}</span>;
}

export function Amounts({ amounts }: { amounts: MoneyValue[] }) {
  return (
    <span>
      {amounts.map((amount, index) => (
        <span key={amount.currency}>
          {index > 0 && ' + '}
          <Money amount={amount} />
        </span>
      ))}
    </span>
  );
}

/** Renders a sentence so that a supplied value cannot be mistaken for the words around it. */
export function SentenceText({ sentence }: { sentence: Sentence }) {
  return (
    <span class="sentence">
      {sentence.parts.map((part, index) => (
        <SentencePart key={index} part={part} />
      ))}
    </span>
  );
}

function SentencePart({ part }: { part: Sentence['parts'][number] }) {
  if (part.amount) return <Money amount={part.amount} />;
  if (part.kind === 'code') {
    return (
      <code class="sentence-code">
        <CodeText text={part.text} />
      </code>
    );
  }
  const text = <UntrustedText text={part.text} length={Number.POSITIVE_INFINITY} />;
  return part.kind === 'value' ? <span class="sentence-value">{text}</span> : text;
}

export function CallTitle({ call }: { call: CallSummary }) {
  return <SentenceText sentence={call.title} />;
}

export function CallOutcome({ call }: { call: CallSummary }) {
  return (
    <span class={`call-outcome outcome-${call.outcome}`}>
      <StatusIcon tone={OUTCOME_TONES[call.outcome]} />
      <UntrustedText text={call.outcomeText} />
    </span>
  );
}

/** The deciding reason. Further reasons and technical details are behind a disclosure, after `children`. */
export function CallReason({ call, children }: { call: CallSummary; children?: ComponentChildren }) {
  const details = call.details ?? [];
  if (!call.reason && details.length === 0 && !children) return null;
  return (
    <div class="call-reason">
      {call.reason && (
        <p>
          <SentenceText sentence={call.reason} />
        </p>
      )}
      {children}
      {details.length > 0 && (
        <details>
          <summary>More details</summary>
          <ul>
            {details.map((detail) => (
              <li key={detail}>
                <Message text={detail} />
              </li>
            ))}
          </ul>
        </details>
      )}
    </div>
  );
}

/** The title of an execution: its most important call, and the number of others. */
export function RequestTitle({ summary }: { summary: CallSummary }) {
  return (
    <>
      <CallTitle call={summary} />
      {!!summary.otherCalls && (
        <span class="other-calls"> and {countOf(summary.otherCalls, 'more call')}</span>
      )}
    </>
  );
}

/** Names a step by its call, or by its ID if the server did not summarize it. */
export function StepName({ id, calls }: { id: string; calls: CallSummary[] }) {
  const call = calls.find(({ stepId }) => stepId === id);
  if (!call) return <bdi>{id}</bdi>;
  const isAmbiguous = calls.some((other) => other !== call && other.title.text === call.title.text);
  return (
    <>
      <q>
        <CallTitle call={call} />
      </q>
      {isAmbiguous && <bdi> ({call.itemOf ? rowName(id) : id})</bdi>}
    </>
  );
}

export function StepNames({ ids, calls }: { ids: string[]; calls: CallSummary[] }) {
  return (
    <>
      {ids.map((id, index) => (
        <span key={id}>
          {index > 0 && ', '}
          <StepName id={id} calls={calls} />
        </span>
      ))}
    </>
  );
}

/** Names the call that a dialog acts on. */
export function DialogSubject({ children }: { children: ComponentChildren }) {
  return <p class="dialog-subject">{children}</p>;
}

export function AgentLink({ id }: { id: string }) {
  if (!may('execution.read')) return <bdi>{id}</bdi>;
  return (
    <a href={agentLink(id)}>
      <bdi>{id}</bdi>
    </a>
  );
}

/** The top of a request: what will happen, who requested it, and why it requires approval. */

import type { ApprovalSummary } from '../api/types';
import { warningClass } from '../model/approval';
import { rowName } from '../model/batch';
import { age } from '../model/time';
import { localAmount, totalText } from '../model/totals';
import { CallReason, CallTitle } from './call';
import { Risk } from './status-icon';
import { Age, useNow } from './time';
import { Line, Reasons } from './untrusted-text';
import '../styles/decision-card.css';

interface Props {
  item: ApprovalSummary;
  /** The calls to total, if `item` stands for a list. */
  list?: ApprovalSummary[] | undefined;
}

/** The call's title. The amount is appended if the action's template omits it. */
export function RequestTitle({ item, list }: Props) {
  const { summary, amountText, action = item.stepId } = item;
  if (list && list.length > 1) {
    const total = totalText(list);
    return (
      <span>
        {list.length} <Line text={action} /> calls
        {total && (
          <>
            , <b>{total}</b> in total
          </>
        )}
      </span>
    );
  }
  const hasAmount = summary?.title.parts.some(({ amount }) => amount);
  return (
    <span>
      {summary ? <CallTitle call={summary} /> : <Line text={action} />}
      {amountText && !hasAmount && (
        <>
          {' '}
          · <b>{localAmount(amountText)}</b>
        </>
      )}
    </span>
  );
}

interface HeadlineProps extends Props {
  warnings: string[];
  isOver: boolean;
}

export function Headline({ item, list, warnings, isOver }: HeadlineProps) {
  const { actorId, actorVia, approval, summary } = item;
  const voters = approval.votes.map((one) => one.onBehalfOf ?? one.by);
  const hasOneReason = (list ?? []).every((one) => one.approval.reason === approval.reason);
  return (
    <header class={isOver ? 'decision-head over' : 'decision-head'}>
      <h2 tabIndex={-1}>
        <RequestTitle item={item} list={list} />
      </h2>
      <p class="facts">
        <span>
          Requested{' '}
          {actorId && (
            <>
              by <b>{actorId}</b>{' '}
            </>
          )}
          {actorVia && `(via ${actorVia}) `}
          {item.actorClient && `(via the agent ${item.actorClient}) `}
          <Age at={item.openedAt} /> ago
        </span>
        {summary?.account && (
          <span>
            Uses <Line text={summary.account} />
          </span>
        )}
        {!isOver && <TimeLeft item={item} />}
        {!isOver && approval.quorum > 1 && (
          <span>
            {voters.length} of {approval.quorum} approvals{voters.length > 0 && ` (${voters.join(', ')})`}
          </span>
        )}
        {(list ?? [item]).some(({ riskTier }) => riskTier === 'high') && <Risk tier="high" />}
      </p>
      <div class="decision-reason">
        {summary?.reason ? <CallReason call={summary} /> : <Reasons text={approval.reason} />}
        {!hasOneReason && (
          <small>
            This applies to {rowName(item.stepId).toLowerCase()}. Open other rows for their reasons.
          </small>
        )}
        {!!approval.batch?.dropped.length && <small>This was recorded before items were rejected.</small>}
      </div>
      <Warnings labels={warnings} />
    </header>
  );
}

function TimeLeft({ item }: { item: ApprovalSummary }) {
  const until = Date.parse(item.approval.expiresAt);
  const left = until - useNow();
  const isSoon = left < (until - Date.parse(item.openedAt)) / 8;
  return (
    <span class={isSoon ? 'expires-soon' : undefined}>
      {left > 0 ? `Expires in ${age(left)}` : 'Expired'}
    </span>
  );
}

export function Warnings({ labels }: { labels: string[] }) {
  if (labels.length === 0) return null;
  return (
    <ul class="warning-tags" aria-label="Warnings">
      {labels.map((label) => (
        <li key={label} class={warningClass(label)}>
          {label}
        </li>
      ))}
    </ul>
  );
}

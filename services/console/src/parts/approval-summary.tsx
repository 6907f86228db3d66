import type { ComponentChildren } from 'preact';
import type { ApprovalSummary } from '../api/types';
import { actionTitle, stepLink, warningsOf } from '../model/approval';
import { listName } from '../model/inbox';
import { targetsOf } from '../model/input-fields';
import { actionName } from '../model/labels';
import { totalText } from '../model/totals';
import { Risk } from './status-icon';
import { Line, UntrustedText } from './untrusted-text';
import '../styles/decision-card.css';

interface Props {
  item: ApprovalSummary;
  /** The steps to total, if the card displays a list. */
  list?: ApprovalSummary[];
  /** A control that selects the card. */
  children?: ComponentChildren;
}

/** The top of a decision card: what will happen, to whom, and for how much. */
export function Headline({ item, list, children }: Props) {
  const isTable = list !== undefined || item.approval.batch !== undefined;
  const amount = list ? totalText(list) : item.amountText;
  const targets = isTable ? [] : targetsOf(item.inputs, item.definition);
  const highest = (['high', 'medium'] as const).find((tier) =>
    list?.some(({ riskTier }) => riskTier === tier),
  );
  return (
    <header class="decision-head">
      <div class="decision-title">
        {children}
        <h2 tabIndex={-1}>
          <a href={stepLink(item.executionId, item.stepId)}>
            <Line text={actionTitle(item)} />
          </a>
        </h2>
      </div>
      <p class="decision-source">
        <Risk tier={highest ?? item.riskTier} />
        <code title={item.uses}>
          {list ? listName(item) : item.stepId} · {actionName(item.uses ?? '', item.action ?? '')}
        </code>
      </p>
      {(amount || targets.length > 0) && (
        <dl class="decision-facts">
          {amount && (
            <div>
              <dt>{isTable ? 'Total' : 'Amount'}</dt>
              <dd class="decision-amount">{amount}</dd>
            </div>
          )}
          {targets.map(({ pointer, label, text }) => (
            <div key={pointer}>
              <dt>
                <Line text={label} />
              </dt>
              <dd class="decision-target">
                <UntrustedText text={text} length={120} />
              </dd>
            </div>
          ))}
        </dl>
      )}
      <Warnings
        labels={[...(list ? [] : warningsOf(item)), ...(item.commentCount ? ['Has comments'] : [])]}
      />
    </header>
  );
}

export function Warnings({ labels }: { labels: string[] }) {
  if (labels.length === 0) return null;
  return (
    <ul class="warning-tags" aria-label="Warnings">
      {labels.map((label) => (
        <li key={label}>{label}</li>
      ))}
    </ul>
  );
}

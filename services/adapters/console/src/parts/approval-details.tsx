import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { printJson } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { listedChanges, stepLink } from '../model/approval';
import { warningSummary } from '../model/inbox';
import { actionName } from '../model/labels';
import { BatchReview } from './approval-batch';
import { AttackSigns, Budgets, Consequences, Origins } from './approval-impact';
import { Headline } from './approval-summary';
import { ApprovalTask } from './approval-task';
import { Changes, EarlierEffects } from './approval-warnings';
import { CommentList } from './comments';
import { Disconnected } from './disconnected';
import { Inputs } from './inputs';
import { WithRequestCalls } from './request-calls';
import { PossibleDuplicates, Rejections } from './similar-requests';
import { Risk } from './status-icon';
import { Timestamp } from './time';
import { CodeText, UntrustedText } from './untrusted-text';

interface Props {
  item: ApprovalSummary;
  /** Reloads the approval. Without it, the items of a batch cannot be dropped. */
  refresh?: (() => void) | undefined;
  /** The vote buttons or the outcome, displayed below the title and the reason. */
  decision?: ComponentChildren;
  /** Whether the request is no longer pending. */
  isOver?: boolean;
  /** Displayed below the comments, such as a form that adds one. */
  children?: ComponentChildren;
}

/** Everything that an approver needs. Every control that casts a vote is displayed with it. */
export function ApprovalDetails({ item, refresh, decision, isOver = false, children }: Props) {
  const isBatch = item.approval.batch !== undefined;
  const changes = listedChanges(item);
  return (
    <WithRequestCalls executionId={item.executionId} isEnabled={decision !== undefined}>
      <div class="approval-details">
        <Headline item={item} warnings={warningSummary([item])} isOver={isOver} />
        {decision && (
          <div class={isBatch && !isOver ? 'decision-bar pinned' : 'decision-bar'}>{decision}</div>
        )}
        <div class="request-body">
          <AttackSigns item={item} />
          <Notices item={item} />
          <Rejections item={item} />
          <Changes item={item} />
          <EarlierEffects effects={item.earlierEffects ?? []} />
          {!isBatch && <PossibleDuplicates item={item} />}
          <Origins item={item} />
          {isBatch ? (
            <>
              <BatchReview item={item} refresh={refresh} />
              <PossibleDuplicates item={item} />
            </>
          ) : (
            <>
              <h3>{changes ? 'Changes' : 'Inputs'}</h3>
              <Inputs item={item} />
            </>
          )}
          <RequestContext item={item} />
          <Budgets item={item} />
          {!changes && !isOver && <Consequences item={item} />}
          <Discussion item={item}>{children}</Discussion>
          <TechnicalDetails item={item} />
        </div>
      </div>
    </WithRequestCalls>
  );
}

/** The circumstances that affect whether an approved call will run. */
export function Notices({ item }: { item: ApprovalSummary }) {
  return (
    <>
      <Disconnected at={item.callerDisconnectedAt} />
      {item.requesterRevoked && (
        <p class="notice">The requester{item.actorVia && ` or ${item.actorVia}`} has been revoked.</p>
      )}
      {item.held && (
        <p class="notice">This call is on hold, and will not start until an operator lifts the hold.</p>
      )}
      {item.quorumUnreachable && (
        <p class="notice">
          Too few users can approve this call. Give a user its grant, or cancel it and submit it again under
          the current rules.
        </p>
      )}
    </>
  );
}

/** What the user and the requester wrote. Unlike the title, it is not derived from the inputs. */
export function RequestContext({ item }: { item: ApprovalSummary }) {
  const excluded = item.approval.excluded ?? [];
  // A direct call has a generated description that only names the tool.
  const hasDescription = item.text !== `An agent calls \`${item.summary?.tool}\`.`;
  return (
    <>
      {item.text && hasDescription && (
        <>
          <h3>{item.task ? 'Agent’s request' : 'Requester’s description'}</h3>
          <blockquote>
            <UntrustedText text={item.text} length={400} />
          </blockquote>
        </>
      )}
      <ApprovalTask item={item} />
      {excluded.length > 0 && (
        <p class="facts">
          <span>
            <b>{excluded.join(', ')}</b> requested the call or wrote its inputs, and cannot approve it.
          </span>
        </p>
      )}
    </>
  );
}

export function Discussion({ item, children }: Pick<Props, 'item' | 'children'>) {
  return (
    <div class="comments">
      <RecentComments item={item} />
      {children}
    </div>
  );
}

function TechnicalDetails({ item }: { item: ApprovalSummary }) {
  const [isOpen, setOpen] = useState(false);
  const { approval, inputs } = item;
  const rows: Record<string, ComponentChildren> = {
    Tool: <code>{actionName(item.uses ?? '', item.action ?? '')}</code>,
    Description: item.definition?.description && <UntrustedText text={item.definition.description} />,
    Risk: <Risk tier={item.riskTier} />,
    Requested: <Timestamp at={item.openedAt} />,
    Expires: <Timestamp at={approval.expiresAt} />,
    Execution: <code>{item.executionId}</code>,
    Step: <code>{item.stepId}</code>,
    'Pinned version': <code>{item.uses}</code>,
    'Plan hash': <code>{approval.planHash}</code>,
    'Inputs digest': <code>{approval.inputsDigest}</code>,
  };
  return (
    <details class="request-technical" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Technical details</summary>
      {isOpen && (
        <dl class="value">
          {Object.entries(rows).map(
            ([name, value]) =>
              value && (
                <div key={name}>
                  <dt>{name}</dt>
                  <dd>{value}</dd>
                </div>
              ),
          )}
        </dl>
      )}
      {isOpen && inputs !== undefined && (
        <pre class="raw" tabIndex={0}>
          <CodeText text={printJson(inputs)} />
        </pre>
      )}
    </details>
  );
}

function RecentComments({ item }: { item: ApprovalSummary }) {
  const comments = item.comments ?? [];
  const count = item.commentCount ?? comments.length;
  if (count === 0) return null;
  return (
    <div class="caution">
      <h3>{count === 1 ? '1 comment' : `${count} comments`}</h3>
      {count > comments.length && (
        <p class="quiet">
          Showing the last {comments.length}.{' '}
          <a href={stepLink(item.executionId, item.stepId)}>Show earlier comments</a>
        </p>
      )}
      <CommentList comments={comments} />
    </div>
  );
}

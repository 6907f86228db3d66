import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { canComment, permissions, stepLink } from '../model/approval';
import { actionName, describeApprovers } from '../model/labels';
import { age } from '../model/time';
import type { ApprovalOutcome } from '../model/votes';
import { ApprovalDetails } from './approval-details';
import { CommentForm } from './comments';
import { Decision } from './decision';
import { Deputies } from './deputies';
import { Risk, StatusIcon } from './status-icon';
import { useNow } from './time';

interface Props {
  item: ApprovalSummary;
  outcome: ApprovalOutcome | undefined;
  onOutcome: (id: string, outcome: ApprovalOutcome) => void;
  isSelected: boolean;
  toggle: (id: string) => void;
  refresh: () => void;
}

/** One pending approval in the approvals list. */
export function ApprovalCard({ item, outcome, onOutcome, isSelected, toggle, refresh }: Props) {
  const { approval, executionId, stepId } = item;
  const id = approval.blockId;
  const { canApprove } = permissions(item, me.value);
  const title = `title-${id}`;
  return (
    <article class={outcome ? 'request over' : 'request'} aria-labelledby={title} data-row>
      <header>
        {canApprove && !outcome && (
          <input
            type="checkbox"
            data-key="x"
            aria-label={`Select ${stepId}`}
            checked={isSelected}
            onChange={() => toggle(id)}
          />
        )}
        <StatusIcon tone={outcome ? 'idle' : 'person'} size={20} />
        <h2 id={title} tabIndex={-1}>
          <a href={stepLink(executionId, stepId)}>
            <bdi>{stepId}</bdi>
          </a>
          <code title={item.uses ?? ''}>{actionName(item.uses ?? '', item.action ?? '')}</code>
        </h2>
        <Risk tier={item.riskTier} />
      </header>
      <ApprovalDetails item={item} refresh={outcome ? undefined : refresh}>
        {!outcome && canComment(me.value) && <CommentForm id={executionId} refresh={refresh} />}
      </ApprovalDetails>
      <footer>
        {outcome ? (
          <OutcomeNotice outcome={outcome} executionId={executionId} />
        ) : (
          <>
            <Decision item={item} onOutcome={onOutcome} refresh={refresh} />
            {!canApprove && (
              <p class="quiet">
                Waiting for {describeApprovers(approval.eligible, approval.quorum)}.<Deputies of={approval} />
              </p>
            )}
          </>
        )}
        {!outcome && <TimeLeft until={Date.parse(approval.expiresAt)} from={Date.parse(item.openedAt)} />}
      </footer>
    </article>
  );
}

function TimeLeft({ until, from }: { until: number; from: number }) {
  const now = useNow();
  const left = until - now;
  return (
    <p class={left < (until - from) / 8 ? 'left soon' : 'left'}>
      <progress max={until - from} value={Math.max(0, left)} aria-label="Time left to vote" />
      {left > 0 ? `${age(left)} left` : 'Expired'}
    </p>
  );
}

function OutcomeNotice({ outcome, executionId }: { outcome: ApprovalOutcome; executionId: string }) {
  const message =
    outcome.kind === 'counted'
      ? outcome.choice === 'approve'
        ? 'You approved this step.'
        : 'You rejected this step.'
      : outcome.message;
  return (
    <p class="vote-outcome" role="status">
      <StatusIcon
        tone={outcome.kind === 'counted' ? (outcome.choice === 'approve' ? 'done' : 'refused') : 'held'}
      />
      {message} <a href={`/executions/${executionId}`}>View execution</a>
    </p>
  );
}

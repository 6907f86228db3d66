import { useLayoutEffect, useRef } from 'preact/hooks';
import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { actionTitle, canComment, permissions } from '../model/approval';
import { describeApprovers } from '../model/labels';
import { age } from '../model/time';
import type { ApprovalOutcome } from '../model/votes';
import { ApprovalDetails } from './approval-details';
import { CommentForm } from './comments';
import { Decision } from './decision';
import { Deputies } from './deputies';
import { StatusIcon } from './status-icon';
import { useNow } from './time';

interface Props {
  item: ApprovalSummary;
  outcome: ApprovalOutcome | undefined;
  onOutcome: (id: string, outcome: ApprovalOutcome) => void;
  isSelected?: boolean;
  select?: (items: ApprovalSummary[], isSelected: boolean) => void;
  refresh: () => void;
}

/** One pending approval in the approvals list. */
export function ApprovalCard({ item, outcome, onOutcome, isSelected, select, refresh }: Props) {
  const { approval, executionId, stepId } = item;
  const { canApprove } = permissions(item, me.value);
  const element = useStableHeight(outcome !== undefined);
  const selector = select && (canApprove || outcome) && (
    <input
      type="checkbox"
      data-key="x"
      class={outcome && 'concealed'}
      aria-label={`Select ${stepId}`}
      checked={isSelected}
      onChange={() => select([item], !isSelected)}
    />
  );
  return (
    <article
      ref={element}
      class={outcome ? 'request over' : 'request'}
      aria-label={`${actionTitle(item)}: ${stepId}`}
      data-row
    >
      <ApprovalDetails item={item} refresh={outcome ? undefined : refresh} selector={selector}>
        <CardComment item={item} isOver={outcome !== undefined} refresh={refresh} />
      </ApprovalDetails>
      <footer class={approval.batch ? 'decision-bar pinned' : 'decision-bar'}>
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
        {!outcome && <TimeLeft item={item} />}
      </footer>
    </article>
  );
}

/** Keeps a card's height once it is decided, so that the cards below it do not move. */
export function useStableHeight(isOver: boolean) {
  const element = useRef<HTMLElement>(null);
  const height = isOver && element.current?.getBoundingClientRect().height;
  useLayoutEffect(() => {
    element.current?.style.setProperty('min-height', height ? `${height}px` : null);
  }, [isOver]);
  return element;
}

export function CardComment({
  item,
  isOver,
  refresh,
}: Pick<Props, 'item' | 'refresh'> & { isOver: boolean }) {
  if (!canComment(me.value)) return null;
  return (
    <div class={isOver ? 'concealed' : undefined}>
      <CommentForm id={item.executionId} refresh={refresh} />
    </div>
  );
}

export function TimeLeft({ item }: { item: ApprovalSummary }) {
  const [from, until] = [Date.parse(item.openedAt), Date.parse(item.approval.expiresAt)];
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

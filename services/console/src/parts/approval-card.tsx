import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { canComment, permissions, stepLink } from '../model/approval';
import { age } from '../model/time';
import type { Fate } from '../model/votes';
import { actionName, voters } from '../model/words';
import { ApprovalDetails } from './approval-details';
import { CommentForm } from './comments';
import { Decision } from './decision';
import { Deputies } from './deputies';
import { Risk, Signal } from './signal';
import { useNow } from './time';

interface Props {
  item: ApprovalSummary;
  fate: Fate | undefined;
  setFate: (id: string, fate: Fate) => void;
  isSelected: boolean;
  toggle: (id: string) => void;
  again: () => void;
}

/** One pending approval in the approvals list. */
export function ApprovalCard({ item, fate, setFate, isSelected, toggle, again }: Props) {
  const { approval, executionId, stepId } = item;
  const id = approval.blockId;
  const { canApprove } = permissions(item, me.value);
  const title = `title-${id}`;
  return (
    <article class={fate ? 'request over' : 'request'} aria-labelledby={title} data-row>
      <header>
        {canApprove && !fate && (
          <input
            type="checkbox"
            data-key="x"
            aria-label={`Select ${stepId}`}
            checked={isSelected}
            onChange={() => toggle(id)}
          />
        )}
        <Signal tone={fate ? 'idle' : 'person'} size={20} />
        <h2 id={title} tabIndex={-1}>
          <a href={stepLink(executionId, stepId)}>
            <bdi>{stepId}</bdi>
          </a>
          <code title={item.uses ?? ''}>{actionName(item.uses ?? '', item.action ?? '')}</code>
        </h2>
        <Risk tier={item.riskTier} />
      </header>
      <ApprovalDetails item={item}>
        {!fate && canComment(me.value) && <CommentForm id={executionId} again={again} />}
      </ApprovalDetails>
      <footer>
        {fate ? (
          <Told fate={fate} executionId={executionId} />
        ) : (
          <>
            <Decision item={item} setFate={setFate} again={again} />
            {!canApprove && (
              <p class="quiet">
                Waits for {voters(approval.eligible, approval.quorum)}.<Deputies of={approval} />
              </p>
            )}
          </>
        )}
        {!fate && <Left until={Date.parse(approval.expiresAt)} from={Date.parse(item.openedAt)} />}
      </footer>
    </article>
  );
}

function Left({ until, from }: { until: number; from: number }) {
  const now = useNow();
  const left = until - now;
  return (
    <p class={left < (until - from) / 8 ? 'left soon' : 'left'}>
      <progress max={until - from} value={Math.max(0, left)} aria-label="Time left to vote" />
      {left > 0 ? `${age(left)} left` : 'The time is over'}
    </p>
  );
}

function Told({ fate, executionId }: { fate: Fate; executionId: string }) {
  const words =
    fate.kind === 'counted'
      ? fate.choice === 'approve'
        ? 'You approved this.'
        : 'You rejected this.'
      : fate.words;
  return (
    <p class="told" role="status">
      <Signal tone={fate.kind === 'counted' ? (fate.choice === 'approve' ? 'done' : 'refused') : 'held'} />
      {words} <a href={`/executions/${executionId}`}>See what happens</a>
    </p>
  );
}

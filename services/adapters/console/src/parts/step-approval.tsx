import { useEffect, useRef, useState } from 'preact/hooks';
import { get, may } from '../api/client';
import { feedPosition } from '../api/shared-feed';
import type { ApprovalSummary } from '../api/types';
import { listName } from '../model/inbox';
import type { Outcome } from '../model/votes';
import { setQuery } from '../router';
import { useStore } from '../store';
import { ApprovalDetails } from './approval-details';
import { OutcomeNotice } from './approval-outcome';
import { Decision } from './decision';
import { holdsRevision } from './holds';
import { forgetInputs, useLoadedInputs } from './inputs';
import { ErrorState, Skeleton, useLoad } from './load';
import { usePointerAnchor } from './use-vote-focus';

interface Props {
  id: string;
  stepId: string;
  blockId: string;
  /** Changes whenever the approval must be loaded again. */
  revision: string;
  refresh: () => void;
}

const PAGE_MAX = 500;

async function findApproval(executionId: string, blockId: string, signal: AbortSignal) {
  let cursor: string | null | undefined;
  do {
    const query = { executionId, all: true, limit: PAGE_MAX, cursor, atLeast: feedPosition() };
    const page = await get<'approval.list'>('/v1/approvals', query, signal);
    const item = page.items.find(({ approval }) => approval.blockId === blockId);
    if (item) return item;
    cursor = page.nextCursor;
  } while (cursor);
  return null;
}

/** The last approval that was displayed. It outlives the component, which is replaced with each approval. */
let previous: { id: string; stepId: string; blockId: string; hasVoted?: boolean } | undefined;

const linkedStep = () => new URLSearchParams(location.search).get('step');

/** The pending approval of one step on the execution page. Use `blockId` as its key. */
export function StepApproval({ id, stepId, blockId, revision, refresh }: Props) {
  const [outcome, setOutcome] = useState<Outcome>();
  const holds = useStore(holdsRevision);
  const {
    value: item,
    error,
    reload,
  } = useLoad(`${revision} ${holds}`, (signal) => findApproval(id, blockId, signal));
  const [before] = useState(previous?.id === id ? previous : undefined);
  const [isReplacement, setReplacement] = useState(before?.stepId === stepId && before.blockId !== blockId);
  const element = useRef<HTMLDivElement>(null);
  const lastItem = useRef<ApprovalSummary>(undefined);
  const isPinned = useRef(false);
  const withInputs = useLoadedInputs();
  usePointerAnchor(item);
  useEffect(() => forgetInputs, []);
  const show = () => {
    const heading = element.current?.querySelector('h2');
    heading?.focus({ preventScroll: true });
    const top = heading?.getBoundingClientRect().top ?? 0;
    if (top < 0 || top > innerHeight / 3) element.current?.scrollIntoView();
  };
  useEffect(() => {
    if (!item) return;
    previous = { id, stepId, blockId };
    if (!isReplacement && !isPinned.current && (linkedStep() === stepId || before?.hasVoted)) show();
  }, [Boolean(item)]);
  // Without a step in the URL, a decision elsewhere would put the next step under the pointer.
  const pin = () => {
    if (linkedStep() !== null || outcome) return;
    isPinned.current = true;
    setQuery({ step: stepId });
  };
  const onOutcome = (_: string, next: Outcome) => {
    setOutcome(next);
    if (next.kind !== 'counted') return;
    previous = { id, stepId, blockId, hasVoted: true };
    if (isPinned.current && linkedStep() === stepId) setQuery({ step: null });
  };
  if (item === undefined) return error ? <ErrorState error={error} retry={reload} /> : <Skeleton rows={3} />;
  const displayed = item ?? lastItem.current;
  const result =
    outcome &&
    displayed &&
    (outcome.kind === 'counted' ? (
      <p role="status">Your vote was recorded.</p>
    ) : (
      <OutcomeNotice item={displayed} outcome={outcome} />
    ));
  if (item === null) return result ?? <NotWaiting />;
  lastItem.current = item;
  const controls =
    isReplacement && item.mayVote ? (
      <>
        <p role="alert">A new request has replaced the one that you were reviewing.</p>
        <button
          type="button"
          onClick={() => {
            setReplacement(false);
            show();
          }}
        >
          Review new request
        </button>
      </>
    ) : (
      <Decision item={withInputs(item)} onOutcome={onOutcome} refresh={refresh} />
    );
  const decision = (
    <>
      {result ?? controls}
      {listName(item) !== stepId && <a href={`/approvals?all=1&execution=${id}`}>Review the whole list</a>}
    </>
  );
  return (
    <div class="step-approval" ref={element} onPointerMove={pin} onFocusIn={pin}>
      <ApprovalDetails item={withInputs(item)} refresh={outcome ? undefined : refresh} decision={decision} />
    </div>
  );
}

export function NotWaiting() {
  return (
    <p class="notice" role="status">
      This call is no longer waiting for approval.{' '}
      {may('execution.approve') && <a href="/approvals">Show pending approvals</a>}
    </p>
  );
}

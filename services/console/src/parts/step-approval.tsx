import { useState } from 'preact/hooks';
import { get } from '../api/client';
import { feedPosition } from '../api/shared-feed';
import type { Outcome } from '../model/votes';
import { ApprovalDetails } from './approval-details';
import { Decision } from './decision';
import { ErrorState, Skeleton, useLoad } from './load';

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

/** The pending approval of one step on the execution page. Use `blockId` as its key. */
export function StepApproval({ id, stepId, blockId, revision, refresh }: Props) {
  const [outcome, setOutcome] = useState<Outcome>();
  const { value: item, error, reload } = useLoad(revision, (signal) => findApproval(id, blockId, signal));
  const result = outcome && (
    <p role="status">{outcome.kind === 'counted' ? 'Your vote was recorded.' : outcome.message}</p>
  );
  if (item === undefined) return error ? <ErrorState error={error} retry={reload} /> : <Skeleton rows={3} />;
  if (item === null) return result ?? <NotWaiting stepId={stepId} />;
  return (
    <>
      <ApprovalDetails item={item} refresh={outcome ? undefined : refresh} />
      {result ?? <Decision item={item} onOutcome={(_, next) => setOutcome(next)} refresh={refresh} />}
    </>
  );
}

export function NotWaiting({ stepId }: { stepId: string }) {
  return (
    <p class="notice" role="status">
      Step <bdi>{stepId}</bdi> is no longer waiting for approval.
    </p>
  );
}

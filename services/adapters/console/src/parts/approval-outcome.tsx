/** What became of a request that is no longer pending, and who decided it. */
import { get } from '../api/client';
import { feedPosition, useFeed } from '../api/shared-feed';
import type { ApprovalSummary, CallSummary } from '../api/types';
import type { ApprovalOutcome } from '../model/votes';
import { CallOutcome, CallTitle, SentenceText } from './call';
import { ErrorState, useLoad, useThrottled } from './load';
import { StatusIcon } from './status-icon';
import { UntrustedText } from './untrusted-text';

const REFRESH_MS = 700;

/** Loads a call, and follows its changes. */
export function useCall(executionId: string, stepId: string) {
  const loaded = useLoad(`${executionId} ${stepId}`, async (signal) => {
    const path = `/v1/executions/${encodeURIComponent(executionId)}`;
    const query = { includeSummaries: true, atLeast: feedPosition() };
    const { execution, calls, summary } = await get<'execution.get'>(path, query, signal);
    return {
      call: calls?.find((one) => one.stepId === stepId),
      step: execution.steps?.find(({ id }) => id === stepId),
      summary,
    };
  });
  const soon = useThrottled(loaded.reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ correlationid }) => correlationid === executionId) && soon(),
    restart: soon,
  });
  return loaded;
}

/** Loads the call of a request, and the correction that has replaced the request, if any. */
function useFate({ executionId, stepId, openedAt }: ApprovalSummary) {
  const { value, error, reload } = useCall(executionId, stepId);
  const corrected = value?.step?.corrected;
  const isReplaced = corrected && Date.parse(corrected.at) > Date.parse(openedAt);
  return {
    call: value?.call ?? value?.summary,
    correction: isReplaced ? corrected : undefined,
    error,
    reload,
  };
}

interface Props {
  item: ApprovalSummary;
  outcome: ApprovalOutcome;
}

export function OutcomeNotice({ item, outcome }: Props) {
  const { call, correction, error, reload } = useFate(item);
  return (
    <div class="vote-outcome" role="status">
      {outcome.kind === 'counted' ? (
        <b>You {outcome.choice === 'approve' ? 'approved' : 'rejected'} this call.</b>
      ) : (
        <b>
          {outcome.kind !== 'elsewhere' && 'Your vote was not recorded. '}
          {correction
            ? `${correction.by} corrected the inputs, so this request is obsolete.`
            : outcome.message}
        </b>
      )}
      {call && correction && (
        <p>
          The call is now: <CallTitle call={call} />
        </p>
      )}
      {call && <CallResult call={call} />}
      {error !== undefined && <ErrorState error={error} retry={reload} />}
    </div>
  );
}

/** The outcome of a call, with its approvers and the reason that stopped it. */
export function CallResult({ call }: { call: CallSummary }) {
  // For these outcomes, the reason only repeats why approval was required.
  const hasNewReason = !['waiting', 'running', 'done'].includes(call.outcome);
  const unnamed = (call.approvedBy ?? []).filter((who) => !call.outcomeText.split(/[\s,]+/).includes(who));
  return (
    <>
      <p class="facts">
        <CallOutcome call={call} />
        {unnamed.length > 0 && (
          <span>
            Approved by <UntrustedText text={(call.approvedBy ?? []).join(', ')} />
          </span>
        )}
      </p>
      {hasNewReason && call.reason && (
        <p>
          <SentenceText sentence={call.reason} />
        </p>
      )}
    </>
  );
}

/** The outcome in a row of the inbox. */
export function OutcomeLabel({ item, outcome }: Props) {
  if (outcome.kind !== 'counted') return <FateLabel item={item} />;
  const isApproval = outcome.choice === 'approve';
  return (
    <span class="call-outcome">
      <StatusIcon tone={isApproval ? 'done' : 'refused'} />
      You {isApproval ? 'approved' : 'rejected'}
    </span>
  );
}

function FateLabel({ item }: { item: ApprovalSummary }) {
  const { call, correction } = useFate(item);
  if (correction) return <span>Corrected by {correction.by}</span>;
  return call ? <CallOutcome call={call} /> : <span>No longer pending</span>;
}

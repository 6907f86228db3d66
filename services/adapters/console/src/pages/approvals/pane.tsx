/** The side of the inbox that displays one request. */
import type { ComponentChildren } from 'preact';
import { ApiError } from '../../api/client';
import type { ApprovalSummary } from '../../api/types';
import { stepLink } from '../../model/approval';
import { parseRequestKey, titleText } from '../../model/inbox';
import { CallResult, useCall } from '../../parts/approval-outcome';
import { CallTitle } from '../../parts/call';
import { ICONS } from '../../parts/icon';
import { EmptyState, ErrorState, Skeleton } from '../../parts/load';
import { ignoreRepeats } from '../../parts/use-vote-focus';
import { withQuery } from '../../router';

interface Props {
  url: URL;
  item: ApprovalSummary | undefined;
  children: ComponentChildren;
}

export function RequestPane({ url, item, children }: Props) {
  const request = parseRequestKey(url.searchParams.get('request') ?? '');
  return (
    <article class="request" aria-label={item ? titleText([item]) : 'Request'}>
      <nav aria-label="Request">
        <a class="request-back" href={withQuery(url, { request: null })}>
          <span aria-hidden="true">← </span>All requests
        </a>
        {request && <a href={stepLink(request.executionId, request.stepId)}>View in Activity</a>}
      </nav>
      {children}
    </article>
  );
}

export function NextRequest({ isReplacement, open }: { isReplacement: boolean; open: () => void }) {
  return (
    <span {...ignoreRepeats}>
      <button type="button" class="main next-request" onClick={open}>
        {isReplacement ? 'Review new request' : 'Next request'}
      </button>
    </span>
  );
}

/** The request in the URL, if the list does not contain it. Usually it was decided before the page loaded. */
export function UnlistedRequest({ requestKey, next }: { requestKey: string; next: ComponentChildren }) {
  const request = parseRequestKey(requestKey);
  return request ? <UnlistedCall {...request} next={next} /> : <NotFound next={next} />;
}

type CallProps = NonNullable<ReturnType<typeof parseRequestKey>> & { next: ComponentChildren };

function UnlistedCall({ executionId, stepId, blockId, next }: CallProps) {
  const { value, error, reload } = useCall(executionId, stepId);
  if (error instanceof ApiError && [400, 404].includes(error.status)) return <NotFound next={next} />;
  if (error !== undefined) return <ErrorState error={error} retry={reload} />;
  if (!value) return <Skeleton rows={3} />;
  const { call, step } = value;
  if (!call) return <NotFound next={next} />;
  const pending = step?.approval?.blockId;
  const message =
    pending === blockId
      ? 'This request is not in the list. View it in Activity.'
      : pending
        ? 'A new request has replaced the one in this link.'
        : 'This request is no longer pending.';
  return (
    <div class="approval-details">
      <header class="decision-head">
        <h2 tabIndex={-1}>
          <CallTitle call={call} />
        </h2>
      </header>
      <div class="decision-bar">
        <div class="vote-outcome" role="status">
          <b>{message}</b>
          <CallResult call={call} />
        </div>
        {next}
      </div>
    </div>
  );
}

function NotFound({ next }: { next: ComponentChildren }) {
  return (
    <EmptyState title="Request not found" icon={ICONS.search} action={next}>
      The link may be incomplete, or belong to another workspace.
    </EmptyState>
  );
}

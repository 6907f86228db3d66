import type { ApprovalSummary } from '../api/types';
import { approvalText, rejectionText } from '../model/approval';
import { describeEvidence, describeOrigin } from '../model/task';
import { localAmount } from '../model/totals';
import { CallTitle } from './call';
import { useRequestCalls } from './request-calls';
import { UntrustedText } from './untrusted-text';

export function AttackSigns({ item }: { item: ApprovalSummary }) {
  const evidence = item.impact?.evidence ?? [];
  if (evidence.length === 0) return null;
  return (
    <div class="caution attack-signs">
      <h3>Signs of an attack</h3>
      <ul>
        {evidence.map((one) => (
          <li key={one.kind}>
            <UntrustedText text={describeEvidence(one)} />
          </li>
        ))}
      </ul>
    </div>
  );
}

export function Origins({ item }: { item: ApprovalSummary }) {
  const origins = item.impact?.origins ?? [];
  if (origins.length === 0) return null;
  const isTrusted = origins.every(({ origin }) => origin === 'request' || origin === 'trusted');
  return (
    <div class={isTrusted ? undefined : 'caution'}>
      <h3>Source of sensitive values</h3>
      <ul>
        {origins.map((origin, index) => (
          <li key={index}>
            <UntrustedText text={describeOrigin(origin)} />
          </li>
        ))}
      </ul>
    </div>
  );
}

export function Budgets({ item }: { item: ApprovalSummary }) {
  const budgets = item.impact?.budgets ?? [];
  if (budgets.length === 0) return null;
  return (
    <>
      <h3>Budget impact, as of the request</h3>
      <ul class="budget-impact">
        {budgets.map(({ name, window, amountText, count, threshold, automaticOnly }) => (
          <li key={`${name} ${window}`}>
            {name} ({window}) would reach <b>{amountText ? localAmount(amountText) : count}</b>
            {threshold && (
              <>
                : {threshold.usedPercent}% of {localAmount(threshold.label)}
                <progress max={100} value={threshold.usedPercent} aria-label={`Usage of ${name}`} />
              </>
            )}
            {automaticOnly && <small>This budget counts only calls that policy allows automatically.</small>}
          </li>
        ))}
      </ul>
    </>
  );
}

export function Consequences({ item, isList }: { item: ApprovalSummary; isList?: boolean }) {
  const { compensates, nextSteps = [] } = item.impact ?? {};
  return (
    <dl class="consequences">
      <div>
        <dt>If approved</dt>
        <dd>
          {approvalText(item, isList ? 'Each approved item' : undefined)}
          {compensates && (
            <>
              {' '}
              It reverses <RelatedCalls steps={[{ stepId: compensates, uses: 'an earlier call' }]} />.
            </>
          )}
          {nextSteps.length > 0 && (
            <>
              {' '}
              Next: <RelatedCalls steps={nextSteps} />.
            </>
          )}
        </dd>
      </div>
      <div>
        <dt>
          {item.approval.batch
            ? 'If the whole batch is rejected'
            : isList
              ? 'If any item is rejected'
              : 'If rejected'}
        </dt>
        <dd>
          <RejectionText item={item} />
        </dd>
      </div>
    </dl>
  );
}

export function RejectionText({ item }: { item: ApprovalSummary }) {
  const rollback = item.impact?.compensations ?? [];
  return (
    <>
      {rejectionText(item, useRequestCalls())}
      {rollback.length > 0 && (
        <>
          {' '}
          Completed work is rolled back by <RelatedCalls steps={rollback} />.
        </>
      )}
    </>
  );
}

/** Names calls by their titles, or by their tools while the titles are unknown. */
function RelatedCalls({ steps }: { steps: { stepId: string; uses: string }[] }) {
  const calls = useRequestCalls();
  return (
    <>
      {steps.map(({ stepId, uses }, index) => {
        const call = calls?.find((one) => one.stepId === stepId);
        return (
          <span key={stepId}>
            {index > 0 && ', '}
            {call ? (
              <q>
                <CallTitle call={call} />
              </q>
            ) : (
              uses
            )}
          </span>
        );
      })}
    </>
  );
}

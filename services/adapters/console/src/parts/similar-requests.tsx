/** The parts of `ApprovalDetails` that warn about other requests with a similar effect. */

import type { ComponentChildren } from 'preact';
import type { ApprovalSummary, SimilarStep } from '../api/types';
import { stepLink } from '../model/approval';
import { itemCount, rowName } from '../model/batch';
import { groupBy } from '../model/item-rows';
import { siblingName } from '../model/similar';
import { Age } from './time';
import { UntrustedText } from './untrusted-text';

const SHOWN_MAX = 5;

const STATUSES: Record<SimilarStep['status'], string> = {
  waiting: 'Approval requested',
  started: 'Started',
  completed: 'Completed',
  may_have_been_done: 'Ended with an unknown outcome',
};

export function Rejections({ item }: { item: ApprovalSummary }) {
  const { rejections = [], rejectionCount = rejections.length } = item;
  if (rejections.length === 0) return null;
  // One vote can reject many steps.
  const votes = groupBy(rejections, ({ executionId, at }) => `${executionId} ${at}`);
  const requests = rejectionCount === 1 ? 'A similar request was' : `${rejectionCount} similar requests were`;
  const heading = item.approval.batch
    ? `${itemCount(rejectionCount)} with a similar request that was rejected`
    : `${requests} rejected`;
  const lines = votes.map((matches) => {
    const [{ executionId, stepId, by, at, reason, withOthers, item: own }] = matches;
    return (
      <li key={`${executionId} ${at}`}>
        {own && `${matches.length === 1 ? rowName(own) : itemCount(matches.length)}: `}
        <a href={stepLink(executionId, stepId)}>
          Rejected{withOthers && ' with its batch or plan'} <Age at={at} /> ago
        </a>{' '}
        by <b>{by}</b>: <UntrustedText text={reason} length={400} />
      </li>
    );
  });
  return <Matches heading={heading} lines={lines} />;
}

export function PossibleDuplicates({ item }: { item: ApprovalSummary }) {
  const { alike = [], alikeCount = alike.length } = item;
  if (alike.length === 0) return null;
  const heading = item.approval.batch
    ? `${itemCount(alikeCount)} with a possible duplicate`
    : `${alikeCount} possible duplicate${alikeCount === 1 ? '' : 's'}`;
  const lines = alike.map(({ executionId, stepId, status, since, isSame, item: own }) => (
    <li key={`${executionId} ${stepId} ${since} ${own}`}>
      {own && `${rowName(own)}: `}
      <a href={stepLink(executionId, stepId)}>
        {STATUSES[status] ?? status} <Age at={since} /> ago
      </a>
      {executionId === item.executionId && ` as ${siblingName(item, stepId)}`}
      {isSame && ', with the same inputs'}
    </li>
  ));
  return <Matches heading={heading} lines={lines} />;
}

function Matches({ heading, lines }: { heading: string; lines: ComponentChildren[] }) {
  const further = lines.slice(SHOWN_MAX);
  return (
    <div class="caution">
      <h3>{heading}</h3>
      <ul>{lines.slice(0, SHOWN_MAX)}</ul>
      {further.length > 0 && (
        <details>
          <summary>{further.length} more</summary>
          <ul>{further}</ul>
        </details>
      )}
    </div>
  );
}

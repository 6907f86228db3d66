import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { may } from '../api/client';
import { allPages, invoke } from '../api/invoke';
import { feedPosition } from '../api/shared-feed';
import type { StandingApproval } from '../api/types';
import { actionName } from '../model/labels';
import { inputLabel } from '../model/money-inputs';
import { localAmount } from '../model/totals';
import { EmptyState, useLoad } from './load';
import { LoadStatus, Row, Section } from './settings';
import { TaskLink } from './task-link';
import { Timestamp } from './time';
import { UntrustedText } from './untrusted-text';
import { useSubmit } from './use-submit';

/** The valid standing approvals of all tasks. */
export function StandingApprovals() {
  const approvals = useLoad('standing approvals', async (signal) => {
    const pages = await allPages('task.approval.list', { atLeast: feedPosition() }, signal);
    return pages.flatMap(({ items }) => items);
  });
  return (
    <Section
      title="Standing approvals"
      about="A standing approval lets an agent repeat an approved action within one task, without another vote."
    >
      <LoadStatus of={approvals} />
      {approvals.value?.length === 0 && <EmptyState title="No standing approvals" />}
      <ul>
        {approvals.value?.map(({ taskId, approval, agentId, amountMaxText }) => (
          <StandingRow key={approval.id} taskId={taskId} approval={approval}>
            <p class="facts">
              <TaskLink id={taskId}>View task</TaskLink>
              {agentId && (
                <span>
                  agent <b>{agentId}</b>
                </span>
              )}
              {amountMaxText && (
                <span>
                  up to <b>{localAmount(amountMaxText)}</b> per call
                </span>
              )}
            </p>
          </StandingRow>
        ))}
      </ul>
    </Section>
  );
}

/** A revoked approval keeps its row, so that a second click cannot revoke the next one. */
export function StandingRow({
  taskId,
  approval,
  children,
}: {
  taskId: string;
  approval: StandingApproval;
  children?: ComponentChildren;
}) {
  const [isRevoked, setRevoked] = useState(false);
  const { submit, failure } = useSubmit(async () => {
    await invoke('task.approval.revoke', { taskId, approvalId: approval.id });
    setRevoked(true);
  });
  return (
    <Row
      tone={isRevoked ? 'refused' : 'done'}
      title={`Standing approval for ${actionName(approval.uses, approval.action)}`}
      controls={
        (may('execution.approve') || may('task.close')) && (
          <button type="button" disabled={isRevoked} onClick={submit}>
            Revoke
          </button>
        )
      }
    >
      {children}
      <p class="facts">
        <a href={`/executions/${approval.executionId}`}>
          given by {approval.approvers.map(({ id }) => id).join(' and ') || 'the end user'}
        </a>
        <span role="status">{isRevoked ? 'revoked' : `uses left: ${approval.usesLeft}`}</span>
        <span>
          expires <Timestamp at={approval.expiresAt} />
        </span>
        {approval.scope && <span>any content, for the {approval.scope.kind} of the approved call</span>}
        {!approval.scope && approval.vary && (
          <span>
            may differ: <UntrustedText text={approval.vary.map(inputLabel).join(', ')} />
          </span>
        )}
      </p>
      {failure && (
        <p class="note" role="alert">
          {failure}
        </p>
      )}
    </Row>
  );
}

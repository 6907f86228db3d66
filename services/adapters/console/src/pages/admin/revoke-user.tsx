import { errorMessage, may, me } from '../../api/client';
import { invoke } from '../../api/invoke';
import { countOf } from '../../model/count';
import { Acknowledge, FormDialog, TextField } from '../../parts/form-dialog';
import { Skeleton, useLoad } from '../../parts/load';

export function RevokeUser({ id, close }: { id: string; close: () => void }) {
  // A failed preview must not prevent a revocation.
  const { value, error, isLoading } = useLoad(id, (signal) =>
    invoke('principal.get', { principalId: id }, signal),
  );
  const work = value?.work;
  const ids = (votes: { executionId: string }[]) => votes.map(({ executionId }) => executionId);
  return (
    <FormDialog
      title={`Revoke ${id}?`}
      confirm="Revoke user"
      close={close}
      isDisabled={isLoading}
      action={({ text }) =>
        invoke('principal.revoke', { principalId: id, reason: text('reason') || undefined })
      }
    >
      <p>
        All of this user’s tokens and sessions stop working, and the standing approvals that they gave end.
      </p>
      {isLoading && <Skeleton rows={3} />}
      {error !== undefined && <p class="note">Could not list the affected work. {errorMessage(error)}</p>}
      {work && (
        <ul class="settings-effects" aria-label="Affected work">
          <li>
            <b>{countOf(work.executionCount, 'unfinished execution')}</b> will be held for an operator. Calls
            that were already sent can still take effect.
            <Executions ids={work.executions} />
          </li>
          <li>
            <b>{countOf(work.voteCount, 'unused vote')}</b> will lapse.
            <Executions ids={ids(work.votes)} />
          </li>
          <li>
            <b>{countOf(work.scheduleCount, 'schedule')}</b> will stop.{' '}
            <small>{work.schedules.join(', ')}</small>
          </li>
          <li>
            <b>{countOf(work.quorumCount, 'approval request')}</b> will have too few approvers.
            <Executions ids={ids(work.quorums)} />
          </li>
          {work.erasures && (
            <li>
              <b>{countOf(work.erasures.length, 'erasure request')}</b> will wait until someone else repeats
              it. <small>{work.erasures.join(', ')}</small>
            </li>
          )}
        </ul>
      )}
      <TextField
        name="reason"
        label="Reason (optional)"
        hint="Recorded permanently, and shown on the held executions."
      />
      {id === me.value?.id && <Acknowledge>I am revoking my own access, and will be signed out.</Acknowledge>}
    </FormDialog>
  );
}

const LISTED_MAX = 5;

function Executions({ ids }: { ids: string[] }) {
  const unique = [...new Set(ids)];
  return (
    <>
      {unique.slice(0, LISTED_MAX).map((id) => (
        <small key={id}>{may('execution.read') ? <a href={`/executions/${id}`}>{id}</a> : id}</small>
      ))}
      {unique.length > LISTED_MAX && <small>and more</small>}
    </>
  );
}

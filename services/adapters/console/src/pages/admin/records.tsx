/** Components that retention and erasure share. */
import { may, me } from '../../api/client';
import { inWorkspace } from '../../api/workspace';
import { taskLink } from '../../model/task';
import { TextField } from '../../parts/form-dialog';
import { Timestamp, useNow } from '../../parts/time';
import { UntrustedText } from '../../parts/untrusted-text';

export function PermanentReason({ isRequired = false }) {
  return (
    <TextField
      name="reason"
      label={isRequired ? 'Reason' : 'Reason (optional)'}
      hint="Kept permanently. Use a ticket number, not personal data."
      isRequired={isRequired}
    />
  );
}

/** Opens in a new tab, because leaving the page discards search results. */
export function TargetLink({ id }: { id: string }) {
  const [, kind, uuid] = /^(execution|task):([\da-f-]+)$/.exec(id) ?? [];
  if (!uuid || !may('execution.read')) return <UntrustedText text={id} />;
  return (
    <a
      href={inWorkspace(kind === 'task' ? taskLink(uuid) : `/executions/${uuid}`, me.value?.workspace ?? '')}
      target="_blank"
      rel="noreferrer"
    >
      {id}
    </a>
  );
}

export function DeletionDeadline({ at }: { at: string }) {
  const isOverdue = useNow() > Date.parse(at);
  return (
    <p>
      The erased data is unreadable.{' '}
      {isOverdue ? (
        <b>The deletion of its bytes has been overdue since</b>
      ) : (
        'Its bytes are due for deletion by'
      )}{' '}
      <Timestamp at={at} />.
    </p>
  );
}

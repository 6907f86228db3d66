import { useState } from 'preact/hooks';
import { startSignIn } from '../../api/accounts';
import { invoke } from '../../api/invoke';
import type { Output } from '../../api/types';
import { FormDialog, TextField } from '../../parts/form-dialog';
import { Timestamp } from '../../parts/time';
import { Line, Message } from '../../parts/untrusted-text';
import { useSubmit } from '../../parts/use-submit';

interface Props {
  item: Output<'connection.list'>['items'][number];
  changed: (notice: string) => void;
}

export function AccountRow({ item: { skill, connection, need, executionId }, changed }: Props) {
  const [asksKey, setAsksKey] = useState(false);
  const [revoking, setRevoking] = useState<{ host?: string }>();
  const hosts = need?.hosts ?? [];
  const onlyAllows = need?.mustConnect === false;
  const add = async (key?: string) => {
    await invoke('connection.add', { skill, hosts, key });
    changed(`${skill} is connected. Waiting calls continue, and you can return to your agent.`);
  };
  const { submit, isBusy, failure } = useSubmit(async () => {
    if (onlyAllows) await add();
    else setAsksKey(!(await startSignIn({ skill, hosts })));
  });
  const declining = useSubmit(async () => {
    const result = executionId ? await invoke('connection.decline', { skill, executionId }) : undefined;
    changed(result?.changed ? 'The call was cancelled.' : 'The call is no longer waiting.');
  });
  const problem = declining.failure || failure;
  const revoke = async () => {
    const host = revoking?.host;
    await invoke('connection.revoke', { skill, host });
    changed(host ? `${host} can no longer use your ${skill} account.` : `${skill} is disconnected.`);
  };
  const connect = connection ? 'Reconnect' : 'Connect';
  const connectLabel = hosts.length > 0 ? `${connect} and allow` : connect;
  return (
    <li>
      <div>
        <h2>{skill}</h2>
        <p class="quiet">
          {connection ? (
            <>
              Connected{' '}
              {connection.account && (
                <>
                  as <Line text={connection.account} />,{' '}
                </>
              )}
              <Timestamp at={connection.connectedAt} />
            </>
          ) : (
            'Not connected'
          )}
        </p>
        {need?.wasRejected && (
          <p role="alert">{skill} did not accept this credential. It is invalid or has expired.</p>
        )}
        {need?.mustConnect && <p>A call is waiting for you to connect.</p>}
        {hosts.length > 0 && (
          <p>
            <b>{hosts.join(' and ')}</b> wants to use this account whenever it acts for you. Allow this only
            if you use and trust it.
          </p>
        )}
        {connection?.hosts.map(({ id }) => (
          <p key={id}>
            <b>{id}</b> can use this account.{' '}
            <button type="button" aria-label={`Remove ${id}`} onClick={() => setRevoking({ host: id })}>
              Remove…
            </button>
          </p>
        ))}
        {problem && (
          <p role="alert">
            <Message text={problem} />
          </p>
        )}
      </div>
      <button
        type="button"
        class={need || !connection ? 'main' : undefined}
        disabled={isBusy}
        onClick={submit}
      >
        {onlyAllows ? 'Allow' : connectLabel}
      </button>
      {need && (
        <button type="button" disabled={declining.isBusy} onClick={declining.submit}>
          Decline
        </button>
      )}
      {connection && (
        <button type="button" onClick={() => setRevoking({})}>
          Disconnect…
        </button>
      )}
      {asksKey && (
        <FormDialog
          title={`Connect ${skill}`}
          confirm="Save key"
          action={({ text }) => add(text('key'))}
          close={() => setAsksKey(false)}
        >
          <TextField name="key" label="Your API key" hint="It is stored encrypted." isRequired isSecret />
        </FormDialog>
      )}
      {revoking && (
        <FormDialog
          title={revoking.host ? `Remove ${revoking.host}?` : `Disconnect ${skill}?`}
          confirm={revoking.host ? 'Remove' : 'Disconnect'}
          action={revoke}
          close={() => setRevoking(undefined)}
        >
          <p>
            {revoking.host
              ? 'Its calls will wait until you allow it again.'
              : 'Your credential is deleted. Calls will wait until you connect again.'}
          </p>
        </FormDialog>
      )}
    </li>
  );
}

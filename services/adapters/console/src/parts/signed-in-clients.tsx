import { useState } from 'preact/hooks';
import { errorMessage } from '../api/client';
import { listClients, signOutClient } from '../api/mcp-clients';
import { ErrorState, useLoad } from './load';
import { Age } from './time';

/** Lists the MCP clients that act for the user, if there are any. */
export function SignedInClients() {
  const { value: clients, error, reload } = useLoad('signed-in-clients', listClients);
  const [errorText, setErrorText] = useState('');
  const signOut = (id: string) => {
    setErrorText('');
    signOutClient(id).then(reload, (failure) => setErrorText(errorMessage(failure)));
  };
  if (error) return <ErrorState error={error} retry={reload} />;
  if (!clients?.length) return null;
  return (
    <section class="signed-in-clients">
      <h2>Clients that act for you</h2>
      <p class="quiet">
        Signing out stops new calls. To stop a waiting call, cancel it under{' '}
        <a href="/executions">Activity</a>.
      </p>
      {errorText && <p role="alert">{errorText}</p>}
      <ul>
        {clients.map(({ id, client, destination, skill, refreshedAt }) => (
          <li key={id}>
            <div>
              <b>{client}</b>
              <p class="quiet">
                {destination} · {skill ?? 'all tools'} · renewed <Age at={refreshedAt} /> ago
              </p>
            </div>
            <button type="button" aria-label={`Sign out ${client}`} onClick={() => signOut(id)}>
              Sign out
            </button>
          </li>
        ))}
      </ul>
    </section>
  );
}

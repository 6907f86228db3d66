import { useEffect, useRef, useState } from 'preact/hooks';
import type { Output } from '../../api/types';
import { CLIENTS, type Client, clientConfiguration } from '../../model/connection';
import { Segments } from '../../parts/form/segments';
import { Timestamp } from '../../parts/time';
import { Snippet, useCopy } from './copy';

export type Issued = Output<'principal.add'>;

/** Displays a new token, which exists only in memory. A dialog would be too easy to close by accident. */
export function IssuedToken({ issued, dismiss }: { issued: Issued; dismiss: () => void }) {
  const { principal, token } = issued;
  // Tokens are ordered by expiry, so only a single token is certain to be the new one.
  const expiry = principal.tokens.length === 1 ? principal.tokens[0]?.notAfter : undefined;
  const text = useRef<HTMLElement>(null);
  const button = useRef<HTMLButtonElement>(null);
  const { copy, status } = useCopy(text);
  useEffect(() => {
    // Wait for the closing dialog to restore the focus.
    setTimeout(() => button.current?.focus());
    const warn = (event: Event) => event.preventDefault();
    window.addEventListener('beforeunload', warn);
    return () => window.removeEventListener('beforeunload', warn);
  }, []);
  return (
    <section class="issued-token" aria-label={`Access token for ${principal.id}`}>
      <strong>Access token for {principal.id}</strong>
      <p>
        Copy it now: it is shown only once.
        {principal.type === 'user' && ` Send it privately, with the address ${location.origin}/sign-in.`}
      </p>
      {expiry && (
        <p>
          Expires <Timestamp at={expiry} />.
        </p>
      )}
      <code ref={text}>{token}</code>
      <div class="settings-controls">
        <button ref={button} type="button" class="main" onClick={copy}>
          Copy token
        </button>
        <button type="button" onClick={dismiss}>
          Hide token
        </button>
        <span role="status">{status}</span>
      </div>
      {principal.type === 'agent' && <ClientConfiguration token={token} />}
    </section>
  );
}

function ClientConfiguration({ token }: { token: string }) {
  const [client, setClient] = useState<Client>('claude');
  const url = `${location.origin}/mcp`;
  const { advice, text } = clientConfiguration(client, url, token);
  return (
    <>
      <Segments label="Connect the agent" options={CLIENTS} value={client} change={setClient} />
      <p>{advice}</p>
      <Snippet key={client} text={text} label="Copy configuration" />
      <p>
        Any other MCP client connects to <b>{url}</b>, with the token as a bearer token.
      </p>
    </>
  );
}

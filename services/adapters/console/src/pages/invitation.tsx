import { useEffect, useRef } from 'preact/hooks';
import { request } from '../api/client';
import { useCopy } from './admin/copy';

export const isInvitation = (text: string) => text.startsWith('cpi_');

export const acceptInvitation = (invitation: string) =>
  request<'principal.rotate'>('POST', '/v1/invitations', { invitation });

interface Props {
  accepted: Awaited<ReturnType<typeof acceptInvitation>>;
  errorText: string;
  proceed: () => void;
}

/** Displays the token that an invitation was exchanged for, which exists only in memory. */
export function AcceptedInvitation({ accepted, errorText, proceed }: Props) {
  const text = useRef<HTMLElement>(null);
  const button = useRef<HTMLButtonElement>(null);
  const { copy, status } = useCopy(text);
  useEffect(() => button.current?.focus(), []);
  return (
    <section class="invitation">
      <h1>Save your access token</h1>
      <p>
        You have joined as <b>{accepted.principal.id}</b>, and your invitation no longer works. You need this
        token to sign in again, and it is shown only once. Save it in your password manager.
      </p>
      <code ref={text}>{accepted.token}</code>
      <button ref={button} type="button" onClick={copy}>
        Copy token
      </button>
      <span role="status">{status}</span>
      {errorText && <p role="alert">{errorText}</p>}
      <button type="button" class="main" onClick={proceed}>
        Continue
      </button>
    </section>
  );
}

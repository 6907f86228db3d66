import { useEffect, useState } from 'preact/hooks';
import { errorMessage, may, me } from '../api/client';
import { allowClient, awaitCommand, type ConsentPrompt, openPrompt } from '../api/mcp-clients';
import { useLoad } from '../parts/load';
import { Logo } from '../parts/shell';
import { useStore } from '../store';
import { Snippet } from './admin/copy';
import { Illustration } from './sign-in';
import '../styles/settings.css';

/** The users that `up` creates. The person who signs in as one of them also has the user `submitter`. */
const BUILT_IN_USERS = ['approver', 'admin'];

/** Asks whether an MCP client may act for the user. */
export function Consent() {
  const { value: prompt, error } = useLoad('consent', () => openPrompt(location.search));
  return (
    <main class="sign-in consent">
      <section>
        <h1>
          <Logo /> Control Plane
        </h1>
        {prompt && <Decision prompt={prompt} />}
        {!prompt && error !== undefined && (
          <>
            <h2>This client cannot sign in</h2>
            <p role="alert">{errorMessage(error)}</p>
          </>
        )}
      </section>
      <Illustration />
    </main>
  );
}

function Decision({ prompt }: { prompt: ConsentPrompt }) {
  const who = useStore(me);
  const [errorText, setErrorText] = useState('');
  const [isDone, setDone] = useState(false);
  const finish = (redirect: string) => {
    setDone(true);
    location.assign(redirect);
  };
  const report = (error: unknown) => setErrorText(errorMessage(error));
  useEffect(() => {
    if (isDone) return;
    const control = new AbortController();
    awaitCommand(prompt.ticket, control.signal).then(
      finish,
      (error) => control.signal.aborted || report(error),
    );
    return () => control.abort();
  }, [prompt.ticket, isDone]);

  // A link to an application leaves this page open.
  if (isDone) return <p role="status">Continue in {prompt.client}. You can close this page.</p>;
  const canAllow = who?.type === 'user' && may('intent.submit');
  const signIn = `/sign-in?next=${encodeURIComponent(location.pathname + location.search)}`;
  return (
    <>
      <h2>Allow {prompt.client} to act for you?</h2>
      <ul>
        <li>
          It can call {prompt.skill ? `the tools of ${prompt.skill}` : 'tools'} in your name, with your
          connected accounts. Rules and approvals apply.
        </li>
        <li>It can read and cancel your calls.</li>
        <li>It can never approve a call or change settings.</li>
      </ul>
      <p>
        Access goes to <b>{prompt.destination}</b>
        {prompt.isLocal && ', a program on this computer'}.{' '}
        {prompt.publisher && `The name comes from ${prompt.publisher}. `}
        Any client can use this name, so continue only if you just started this sign-in.
      </p>
      {who && (
        <p>
          You are signed in as <b>{who.id}</b>
          {!canAllow && ', who cannot call tools'}. <a href={signIn}>Switch user</a>
        </p>
      )}
      {who?.type === 'user' && !canAllow && !BUILT_IN_USERS.includes(who.id) && (
        <p>
          Ask your administrator for the role <code>agent</code>, and then reload this page. In{' '}
          <code>controlplane.yaml</code>, it goes under <code>people</code>:{' '}
          <code>{who.id}: [approver, agent]</code>.
        </p>
      )}
      {!who && (
        <a class="button main" href={signIn}>
          Sign in to continue
        </a>
      )}
      {!canAllow && (
        <>
          <p>
            <b>Started this server yourself?</b> Run this command in its directory, and this page continues.
            The client then acts for the user <code>submitter</code>, so you can approve its calls.{' '}
            <code>--as</code> selects another user.
          </p>
          <Snippet text={`controlplane mcp --allow ${prompt.code}`} label="Copy command" />
        </>
      )}
      {errorText && <p role="alert">{errorText}</p>}
      {canAllow && (
        <button type="button" class="main" onClick={() => allowClient(location.search).then(finish, report)}>
          Allow
        </button>
      )}
      <button type="button" onClick={() => finish(prompt.denial)}>
        Deny
      </button>
    </>
  );
}

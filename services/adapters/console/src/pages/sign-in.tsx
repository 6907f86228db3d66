import { useEffect, useState } from 'preact/hooks';
import { ApiError, errorMessage, me, request } from '../api/client';
import { loadSessions } from '../api/session';
import type { SignInOptions } from '../api/types';
import { setVoterKey } from '../api/voters';
import { expectSignIn, inWorkspace, requestedWorkspace } from '../api/workspace';
import { Logo } from '../parts/shell';
import { useLocation } from '../router';
import { AcceptedInvitation, acceptInvitation, isInvitation } from './invitation';

/** Restricts the redirect after sign-in to pages of this console. */
function nextPage(url: URL): string {
  const next = url.searchParams.get('next') ?? '/';
  // URL parsers ignore tabs and line breaks, so `/<tab>/host` would leave the console.
  return /^\/(?![/\\])\S*$/.test(next) ? next : '/';
}

/** Errors for a failed identity provider sign-in. The URL carries only a key, so it cannot inject text. */
const SIGN_IN_ERRORS: Record<string, string> = {
  stale: 'This sign-in has expired or was started elsewhere. Sign in again.',
  declined: 'The identity provider did not sign you in.',
  unavailable: 'Your identity provider is unavailable. Try again, or contact your administrator.',
  refused:
    'Your identity was verified, but you do not have access to this control plane. Ask your administrator for access.',
};

interface Credential {
  token: string;
  voterKey?: string;
}

/** Exchanges the code of a sign-in link for its token. */
async function redeemLink(link: { code: string }) {
  const redeemed: unknown = await request('POST', '/sign-in-links/redeem', link);
  return redeemed as Credential;
}

export function SignIn() {
  const url = useLocation();
  const [token, setToken] = useState('');
  const [errorText, setErrorText] = useState(SIGN_IN_ERRORS[url.searchParams.get('trouble') ?? ''] ?? '');
  const [isBusy, setBusy] = useState(false);
  const [accepted, setAccepted] = useState<Awaited<ReturnType<typeof acceptInvitation>>>();
  const [options, setOptions] = useState<SignInOptions>();

  const signIn = async (credential: Credential | { code: string }) => {
    setBusy(true);
    setErrorText('');
    try {
      const { token, voterKey } = 'code' in credential ? await redeemLink(credential) : credential;
      await request('POST', '/session', { token });
      await setVoterKey(voterKey);
      expectSignIn();
      location.replace(nextPage(url));
    } catch (error) {
      const isUnknown = error instanceof ApiError && error.status === 401 && 'token' in credential;
      setErrorText(
        isUnknown
          ? 'This token is invalid or has expired. Check that you copied all of it, or ask your administrator for a new one.'
          : errorMessage(error),
      );
      setBusy(false);
    }
  };

  const accept = async (invitation: string) => {
    setBusy(true);
    setErrorText('');
    await acceptInvitation(invitation).then(setAccepted, (error) => setErrorText(errorMessage(error)));
    setBusy(false);
  };

  useEffect(() => {
    const redeem = () => {
      const code = new URLSearchParams(location.hash.slice(1)).get('code');
      // The code is single-use, and must not remain in the browser history.
      if (location.hash) history.replaceState(null, '', location.pathname + location.search);
      if (code) signIn({ code });
    };
    redeem();
    // Opening a sign-in link while this page is open does not reload it.
    window.addEventListener('hashchange', redeem);
    loadSessions().then(setOptions, () => setOptions({ methods: ['token'] }));
    return () => window.removeEventListener('hashchange', redeem);
  }, []);

  const next = encodeURIComponent(nextPage(url));
  const providers = options?.providers ?? [];
  // If the user was sent here, the session of the requested workspace is missing or has expired.
  const missing = me.value === null ? requestedWorkspace() : undefined;
  const signedIn = (options?.workspaces ?? []).filter((id) => id !== missing);
  const isFromProvider =
    errorText !== SIGN_IN_ERRORS.stale && Object.values(SIGN_IN_ERRORS).includes(errorText);
  const form = (
    <>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          const text = token.trim();
          if (isBusy || !text) return;
          if (isInvitation(text)) accept(text);
          else signIn({ token: text });
        }}
      >
        <label for="token">Access token</label>
        <p id="token-hint" class="quiet">
          Paste your token, or the invitation that your administrator sent you. Keep it private, like a
          password.
        </p>
        <input
          id="token"
          type="password"
          autocomplete="current-password"
          spellcheck={false}
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
          aria-describedby={errorText ? 'sign-in-error' : 'token-hint'}
        />
        <button type="submit" class="main" disabled={isBusy || !token.trim()}>
          {isBusy ? 'Signing in…' : 'Sign in'}
        </button>
      </form>
      <details class="sign-in-help">
        <summary>Need help signing in?</summary>
        <p>
          <b>First time here?</b> Ask your administrator to add you as a user. They will send you an
          invitation or a token.
        </p>
        <p>
          <b>Lost your token?</b> Your administrator can issue a new one.
        </p>
        <p>
          <b>Started this server yourself?</b> <code>controlplane up</code> prints a sign-in link for the
          approver. For the administrator, run <code>controlplane open --as admin</code>, and likewise for any
          other user.
        </p>
      </details>
    </>
  );
  if (accepted) {
    const proceed = () => signIn({ token: accepted.token });
    return (
      <main class="sign-in">
        <AcceptedInvitation accepted={accepted} errorText={errorText} proceed={proceed} />
        <Illustration />
      </main>
    );
  }
  return (
    <main class="sign-in">
      <section>
        <h1>
          <Logo /> Control Plane
        </h1>
        <p class="lead">See what your agents plan to do, who approved it, and what happened.</p>
        {/^\/(approvals|executions\/|oauth\/)/.test(nextPage(url)) && (
          <p>After you sign in, you continue to the page that you opened.</p>
        )}
        {missing && (
          <p>
            Sign in to open workspace <b>{missing}</b>.
          </p>
        )}
        {providers.map((name) => (
          <a
            key={name}
            class="button main"
            href={`/session/oidc?provider=${encodeURIComponent(name)}&next=${next}`}
            onClick={expectSignIn}
          >
            {providers.length === 1 ? 'Sign in with your organization' : `Sign in with ${name}`}
          </a>
        ))}
        {errorText && (
          <p id="sign-in-error" role="alert">
            {errorText}
            {isFromProvider && options?.failure && ` Details: ${options.failure}`}
          </p>
        )}
        {options && providers.length === 0 && form}
        {providers.length > 0 && (
          <details>
            <summary>Use an access token</summary>
            {form}
          </details>
        )}
        {signedIn.length > 0 && (
          <ul class="other-workspaces">
            {signedIn.map((id) => (
              <li key={id}>
                <a class="button" href={inWorkspace(nextPage(url), id)}>
                  Continue in {id}
                </a>
              </li>
            ))}
          </ul>
        )}
      </section>
      <Illustration />
    </main>
  );
}

/** An illustration of railway tracks, with one signal that represents an approval. */
export function Illustration() {
  return (
    <svg class="illustration" viewBox="0 0 600 800" preserveAspectRatio="xMidYMid slice" aria-hidden="true">
      <g class="illustration-far">
        <path d="M420 0V180C420 250 520 250 520 320V800M60 0V260C60 330 180 330 180 400V800M520 430C520 500 420 500 420 570V800" />
      </g>
      <g class="illustration-near">
        <path d="M300 0V800M300 60C300 130 180 130 180 200V330C180 400 300 400 300 470M300 60C300 130 420 130 420 200V330C420 400 300 400 300 470" />
        {[
          [300, 45],
          [180, 205],
          [180, 325],
          [420, 205],
          [300, 640],
        ].map(([x, y]) => (
          <circle key={`${x}-${y}`} cx={x} cy={y} r="13" />
        ))}
      </g>
      <circle class="illustration-signal" cx="300" cy="478" r="34" />
      <path
        class="illustration-person"
        d="M300 457a9 9 0 1 1 0 18a9 9 0 1 1 0-18zM283 496c0-11 7-16 17-16s17 5 17 16z"
      />
    </svg>
  );
}

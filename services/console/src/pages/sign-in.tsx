import { useEffect, useState } from 'preact/hooks';
import { get, me, Problem, request, wordsOf } from '../api/client';
import type { Me } from '../api/types';
import { Mark } from '../parts/shell';
import { go, useLocation } from '../router';

/** Only pages of this console may follow a sign-in. */
function nextPage(url: URL): string {
  const next = url.searchParams.get('next') ?? '/';
  return /^\/(?![/\\])/.test(next) ? next : '/';
}

/** Reasons why a sign-in at a provider did not succeed. The address has a key, so no text of others gets on the page. */
const TROUBLES: Record<string, string> = {
  stale: 'This sign-in was begun elsewhere, or too long ago. Begin again.',
  declined: 'The identity provider did not sign you in.',
  unavailable: 'Your organisation cannot be asked who you are now. Try again, or tell an operator.',
  refused:
    'Your organisation knows you, but you may not use this control plane. An operator can change that.',
};

/** The ways to sign in here. */
interface Ways {
  methods: string[];
  /** The names of identity providers. */
  providers?: string[];
  /** Why the last sign-in at a provider failed. */
  failure?: string;
}

export function SignIn() {
  const url = useLocation();
  const [token, setToken] = useState('');
  const [trouble, setTrouble] = useState(TROUBLES[url.searchParams.get('trouble') ?? ''] ?? '');
  const [isBusy, setBusy] = useState(false);
  const [ways, setWays] = useState<Ways>();

  const signIn = async (credential: { token: string } | { code: string }) => {
    setBusy(true);
    setTrouble('');
    try {
      await request('POST', '/session', credential);
      me.set(await get<Me>('/v1/me'));
      go(nextPage(url), 'replace');
    } catch (error) {
      const isUnknown = error instanceof Problem && error.status === 401 && 'token' in credential;
      setTrouble(isUnknown ? 'This token is not known, or no longer valid.' : wordsOf(error));
      setBusy(false);
    }
  };

  useEffect(() => {
    const redeem = () => {
      const code = new URLSearchParams(location.hash.slice(1)).get('code');
      // The code works once, and must not stay in the history of the browser.
      if (location.hash) history.replaceState(null, '', location.pathname + location.search);
      if (code) signIn({ code });
    };
    redeem();
    // A link that is opened while this page is there does not load it again.
    window.addEventListener('hashchange', redeem);
    get<Ways>('/session').then(setWays, () => setWays({ methods: ['token'] }));
    return () => window.removeEventListener('hashchange', redeem);
  }, []);

  const next = encodeURIComponent(nextPage(url));
  const providers = ways?.providers ?? [];
  const isFromProvider = trouble !== TROUBLES.stale && Object.values(TROUBLES).includes(trouble);
  const form = (
    <>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (!isBusy && token.trim()) signIn({ token: token.trim() });
        }}
      >
        <label for="token">Access token</label>
        <input
          id="token"
          type="password"
          autocomplete="current-password"
          spellcheck={false}
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
          aria-describedby={trouble ? 'trouble' : undefined}
        />
        <button type="submit" class="main" disabled={isBusy || !token.trim()}>
          {isBusy ? 'Signing in…' : 'Sign in'}
        </button>
      </form>
      <p class="quiet">
        <code>controlplane up</code> prints a link that signs you in.
      </p>
    </>
  );
  return (
    <main class="sign-in">
      <section>
        <h1>
          <Mark /> Control Plane
        </h1>
        <p class="lead">What agents mean to do, who allowed it, and what came of it.</p>
        {providers.map((name) => (
          <a
            key={name}
            class="button main"
            href={`/session/oidc?provider=${encodeURIComponent(name)}&next=${next}`}
          >
            {providers.length === 1 ? 'Sign in with your organisation' : `Sign in with ${name}`}
          </a>
        ))}
        {trouble && (
          <p id="trouble" role="alert">
            {trouble}
            {isFromProvider && ways?.failure && ` Details: ${ways.failure}`}
          </p>
        )}
        {ways && providers.length === 0 && form}
        {providers.length > 0 && (
          <details>
            <summary>Use an access token</summary>
            {form}
          </details>
        )}
      </section>
      <Yard />
    </main>
  );
}

/** A drawing of tracks, with one signal where a person decides. */
function Yard() {
  return (
    <svg class="yard" viewBox="0 0 600 800" preserveAspectRatio="xMidYMid slice" aria-hidden="true">
      <g class="yard-far">
        <path d="M420 0V180C420 250 520 250 520 320V800M60 0V260C60 330 180 330 180 400V800M520 430C520 500 420 500 420 570V800" />
      </g>
      <g class="yard-near">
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
      <circle class="yard-signal" cx="300" cy="478" r="34" />
      <path
        class="yard-person"
        d="M300 457a9 9 0 1 1 0 18a9 9 0 1 1 0-18zM283 496c0-11 7-16 17-16s17 5 17 16z"
      />
    </svg>
  );
}

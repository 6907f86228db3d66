import { useState } from 'preact/hooks';
import { errorMessage, may } from '../api/client';
import { signOut, workspaces } from '../api/session';
import type { Me } from '../api/types';
import { useStore } from '../store';
import { isShortcutHelpOpen } from './shortcuts';
import { ThemeSwitch } from './theme';

export function UserMenu({ who }: { who: Me }) {
  const hasOthers = useStore(workspaces).length > 1;
  const [showsGrants, setShowsGrants] = useState(false);
  return (
    <details class="menu who">
      <summary>
        <i aria-hidden="true" data-initial={[...who.id][0]} />
        <span>{who.id}</span>
      </summary>
      <div>
        <p>
          Signed in as <b>{who.id}</b> in workspace <b>{who.workspace}</b>
        </p>
        <ThemeSwitch />
        {who.type === 'user' && may('skill.read') && <a href="/accounts">Connected accounts</a>}
        <button type="button" onClick={() => isShortcutHelpOpen.set(true)}>
          Keyboard shortcuts
        </button>
        <button type="button" aria-expanded={showsGrants} onClick={() => setShowsGrants(!showsGrants)}>
          Your permissions
        </button>
        {showsGrants && (
          <ul>
            {who.grants.map((grant) => (
              <li key={grant}>{grant}</li>
            ))}
          </ul>
        )}
        {hasOthers && <SignOut workspace={who.workspace} label={`Sign out of ${who.workspace}`} />}
        <SignOut label={hasOthers ? 'Sign out of all workspaces' : 'Sign out'} />
      </div>
    </details>
  );
}

function SignOut({ workspace, label }: { workspace?: string; label: string }) {
  const [failure, setFailure] = useState('');
  return (
    <>
      <button
        type="button"
        onClick={() => signOut(workspace).catch((error) => setFailure(errorMessage(error)))}
      >
        {label}
      </button>
      {failure && <p role="alert">You are still signed in. {failure}</p>}
    </>
  );
}

/** The browser's sessions, one per workspace. They are stored in cookies that scripts cannot read. */
import { setQuery } from '../router';
import { Store } from '../store';
import { address, get, me, request } from './client';
import { setVoterKey } from './voters';
import { chooseWorkspace, forgetWorkspace } from './workspace';

/** The workspaces that this browser is signed in to. */
export const workspaces = new Store<string[]>([]);

export async function loadSessions() {
  const options = await get<'service.session.ways'>('/session');
  workspaces.set(options.workspaces ?? []);
  return options;
}

/** Chooses this tab's workspace and loads its principal. */
export async function resumeSession() {
  const linked = new URLSearchParams(location.search).get('workspace');
  const workspace = chooseWorkspace(await loadSessions(), linked);
  if (linked !== null) setQuery({ workspace: null });
  const isSignedIn = workspace !== undefined && workspaces.value.includes(workspace);
  const who = isSignedIn ? await get<'service.me'>('/v1/me') : null;
  // An identity provider's configuration may have moved the session to another workspace.
  me.set(who?.workspace === workspace ? who : null);
}

/** Signs out of one workspace, or out of all. */
export async function signOut(workspace?: string) {
  await request('DELETE', address('/session', { workspace }));
  await setVoterKey(undefined);
  forgetWorkspace();
  location.assign(workspace ? '/' : '/sign-in');
}

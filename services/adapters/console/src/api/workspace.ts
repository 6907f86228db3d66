/**
 * The workspace of this tab. It is chosen once per page load and sent with every request. Switching loads a new
 * page, so no cached data, live feed or pending request can carry over to another workspace.
 */
import { cookieKeyHeader } from './cookie-key';
import type { SignInOptions } from './types';

const KEY = 'workspace';
/** Stored for a tab that is signing in, and does not know its workspace yet. It is not a valid workspace ID. */
const LATEST = '*';

let current: string | undefined;

/** The headers that select and decrypt this tab's session among the browser's cookies. */
export const sessionHeaders = (): Record<string, string> => ({
  ...cookieKeyHeader(),
  ...(current ? { 'X-Control-Plane-Workspace': current } : {}),
});

const valid = (id: string | null | undefined) => (id && /^[a-z0-9-]{1,63}$/.test(id) ? id : undefined);

/** The workspace that this tab last used or was asked to open, whether or not its session is still valid. */
export const requestedWorkspace = () => valid(sessionStorage.getItem(KEY));

/** Chooses the workspace in a link, or else this tab's, or else the one last used in any tab. */
export function chooseWorkspace({ workspaces = [], latest }: SignInOptions, linked: string | null) {
  const recent = workspaces.find((id) => id === localStorage.getItem(KEY));
  const preferred = sessionStorage.getItem(KEY) === LATEST ? latest : (requestedWorkspace() ?? recent);
  current ??= valid(linked) ?? preferred ?? latest ?? workspaces[0];
  rememberWorkspace();
  return current;
}

/** Keeps the workspace across reloads, and makes it the default for tabs that are opened from this one. */
export function rememberWorkspace() {
  if (!current) return;
  sessionStorage.setItem(KEY, current);
  localStorage.setItem(KEY, current);
}

/** Makes the next page load use the workspace of the latest sign-in. */
export function expectSignIn() {
  sessionStorage.setItem(KEY, LATEST);
}

/** Discards the state that this tab keeps across page loads, including draft notes. */
export function forgetWorkspace() {
  sessionStorage.clear();
}

/** Returns a link that opens a page in the given workspace. */
export function inWorkspace(path: string, workspace: string): string {
  const url = new URL(path, location.origin);
  url.searchParams.set(KEY, workspace);
  return url.pathname + url.search;
}

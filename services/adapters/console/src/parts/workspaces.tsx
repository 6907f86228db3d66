import { me } from '../api/client';
import { loadSessions, workspaces } from '../api/session';
import { inWorkspace } from '../api/workspace';
import { useStore } from '../store';

/** Shows the current workspace, and lists the others. `page` is the page to open after switching. */
export function WorkspaceMenu({ current, page }: { current: string; page: string }) {
  const all = useStore(workspaces);
  return (
    <details
      class="menu workspaces"
      // Another tab may have signed in or out. If the request fails, the previous list remains.
      onToggle={(event) => event.currentTarget.open && loadSessions().catch(() => undefined)}
    >
      <summary title={`Workspace ${current}`}>
        <span class="visually-hidden">Workspace </span>
        <span>{current}</span>
      </summary>
      <div>
        <ul aria-label="Workspaces">
          {all.map((id) => (
            <li key={id}>
              {id === current ? (
                <b aria-current="true">
                  {id} <small>current</small>
                </b>
              ) : (
                <a href={inWorkspace(page, id)}>{id}</a>
              )}
            </li>
          ))}
        </ul>
        <a href={`/sign-in?next=${encodeURIComponent(page)}`}>Sign in to another workspace</a>
      </div>
    </details>
  );
}

/** Links to the same page in the user's other workspaces. */
export function OtherWorkspaces({ path }: { path: string }) {
  const others = useStore(workspaces).filter((id) => id !== me.value?.workspace);
  if (others.length === 0) return null;
  return (
    <ul class="other-workspaces">
      {others.map((id) => (
        <li key={id}>
          <a class="button" href={inWorkspace(path, id)}>
            Open in {id}
          </a>
        </li>
      ))}
    </ul>
  );
}

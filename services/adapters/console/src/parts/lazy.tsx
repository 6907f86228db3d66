import type { FunctionComponent } from 'preact';
import { get } from '../api/client';
import { ErrorState, Skeleton, useLoad } from './load';

const RELOADED_KEY = 'reloaded for';

/** Returns a component whose code is downloaded when it is first displayed. */
export function lazy<Props extends object>(
  load: () => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
  let Loaded: FunctionComponent<Props> | undefined;
  return (props) => {
    const { error } = useLoad('', async () => {
      if (Loaded) return;
      Loaded = await load().catch(reloadOnce);
      sessionStorage.removeItem(RELOADED_KEY);
    });
    if (Loaded) return <Loaded {...props} />;
    return error ? <ErrorState error={error} retry={() => location.reload()} /> : <Skeleton />;
  };
}

/** Browsers cache a failed import, and an upgrade renames the files. Only a new page load recovers from either. */
async function reloadOnce(error: unknown): Promise<never> {
  // While the server is unreachable, this fails and `useLoad` retries.
  await get('/session');
  if (sessionStorage.getItem(RELOADED_KEY) !== location.pathname) {
    sessionStorage.setItem(RELOADED_KEY, location.pathname);
    location.reload();
  }
  throw error;
}

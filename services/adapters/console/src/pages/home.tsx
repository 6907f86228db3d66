import { useEffect } from 'preact/hooks';
import { may } from '../api/client';
import { needsSetup } from '../model/setup';
import { Skeleton, useLoad } from '../parts/load';
import { mayOpen, NoAccess, PAGES } from '../parts/pages';
import { go } from '../router';

async function homePath(): Promise<string | undefined> {
  const paths = PAGES.filter(mayOpen).map(({ path }) => path);
  // Links to `/` with a query filter the list of calls.
  if (location.search && paths.includes('/executions')) return `/executions${location.search}`;
  if (await needsSetup()) return '/setup';
  return paths.find((path) => path !== '/approvals' || may('execution.approve'));
}

/** Redirects to the page on which the user's work starts. */
export function Home() {
  const { value: path, isLoading } = useLoad('home', homePath);
  useEffect(() => {
    if (path) go(path, 'replace');
  }, [path]);
  return path || isLoading ? <Skeleton /> : <NoAccess page={undefined} />;
}

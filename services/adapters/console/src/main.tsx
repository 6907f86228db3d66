import { render } from 'preact';
import { useEffect } from 'preact/hooks';
import './style.css';
import { errorMessage, me } from './api/client';
import { resumeSession } from './api/session';
import { Home } from './pages/home';
import { ErrorBoundary } from './parts/error-boundary';
import { ICONS } from './parts/icon';
import { lazy } from './parts/lazy';
import { EmptyState, ErrorState, useLoad } from './parts/load';
import { mayOpen, NoAccess, pageAt } from './parts/pages';
import { Shell } from './parts/shell';
import { applyTheme } from './parts/theme';
import { followLinks, go, useLocation } from './router';
import { useStore } from './store';

const Accounts = lazy(async () => (await import('./pages/accounts')).Accounts);
const Agents = lazy(async () => (await import('./pages/agents')).Agents);
const Approvals = lazy(async () => (await import('./pages/approvals')).Approvals);
const Consent = lazy(async () => (await import('./pages/consent')).Consent);
const Execution = lazy(async () => (await import('./pages/execution')).Execution);
const Executions = lazy(async () => (await import('./pages/executions')).Executions);
const Health = lazy(async () => (await import('./pages/health')).Health);
const ImportPage = lazy(async () => (await import('./pages/import')).ImportPage);
const Incidents = lazy(async () => (await import('./pages/incidents')).Incidents);
const Log = lazy(async () => (await import('./pages/log')).Log);
const Overview = lazy(async () => (await import('./pages/overview')).Overview);
const Admin = lazy(async () => (await import('./pages/admin')).Admin);
const NewExecution = lazy(async () => (await import('./pages/new-execution')).NewExecution);
const Policies = lazy(async () => (await import('./pages/policies')).Policies);
const PolicyEditor = lazy(async () => (await import('./pages/policy-editor')).PolicyEditor);
const Schedules = lazy(async () => (await import('./pages/schedules')).Schedules);
const Setup = lazy(async () => (await import('./pages/setup')).Setup);
const SignIn = lazy(async () => (await import('./pages/sign-in')).SignIn);
const Skills = lazy(async () => (await import('./pages/skills')).Skills);
const Task = lazy(async () => (await import('./pages/task')).Task);
const Tasks = lazy(async () => (await import('./pages/tasks')).Tasks);

function Console() {
  const url = useLocation();
  const who = useStore(me);
  const isSignIn = url.pathname === '/sign-in';
  const isConsent = url.pathname === '/oauth/authorize';
  const { error, reload } = useLoad(isSignIn ? 'sign-in' : 'me', async () => {
    if (!isSignIn && !me.value) await resumeSession();
  });
  useEffect(() => {
    if (who !== null || isSignIn || isConsent) return;
    const here = url.pathname + url.search;
    go(here === '/' ? '/sign-in' : `/sign-in?next=${encodeURIComponent(here)}`, 'replace');
  }, [who, isSignIn]);
  if (isSignIn) return <SignIn />;
  if (isConsent && who !== undefined) return <Consent />;
  if (who)
    return (
      <Shell>
        <ErrorBoundary path={url.pathname}>{page(url)}</ErrorBoundary>
      </Shell>
    );
  return error && who !== null ? (
    <main class="alone">
      <ErrorState error={error} retry={reload} />
    </main>
  ) : null;
}

function page(url: URL) {
  if (url.pathname === '/') return <Home />;
  const current = pageAt(url.pathname);
  if (current && !mayOpen(current)) return <NoAccess page={current} />;
  const id = url.pathname.split('/')[2];
  const task = url.searchParams.get('id');
  switch (current?.path.slice(1)) {
    case 'overview':
      return <Overview />;
    case 'admin':
      return <Admin />;
    case 'executions':
      if (id === 'new') return <NewExecution />;
      if (id === 'import') return <ImportPage />;
      return id ? <Execution key={id} id={id} /> : <Executions />;
    case 'tasks':
      return task ? <Task key={task} id={task} /> : <Tasks />;
    case 'accounts':
      return <Accounts />;
    case 'agents':
      return <Agents />;
    case 'approvals':
      return <Approvals />;
    case 'setup':
      return <Setup />;
    case 'skills':
      return <Skills />;
    case 'policies':
      return url.searchParams.has('edit') ? <PolicyEditor /> : <Policies />;
    case 'incidents':
      return <Incidents />;
    case 'schedules':
      return <Schedules />;
    case 'log':
      return <Log />;
    case 'health':
      return <Health />;
    default:
      return (
        <EmptyState
          title="Page not found"
          icon={ICONS.search}
          action={
            <a class="button" href="/">
              Go to the home page
            </a>
          }
        >
          The address may be mistyped or incomplete.
        </EmptyState>
      );
  }
}

window.addEventListener('unhandledrejection', ({ reason }) => console.error(errorMessage(reason)));
// The Back button can restore a page from before a switch or a sign-out, with all of its data.
window.addEventListener('pageshow', ({ persisted }) => persisted && location.reload());
applyTheme();
followLinks();
render(<Console />, document.getElementById('console') as HTMLElement);

import { render } from 'preact';
import { useEffect } from 'preact/hooks';
import './style.css';
import { get, me, wordsOf } from './api/client';
import type { Me } from './api/types';
import { Approvals } from './pages/approvals';
import { Execution } from './pages/execution';
import { Executions } from './pages/executions';
import { Health } from './pages/health';
import { Incidents } from './pages/incidents';
import { Log } from './pages/log';
import { Policies } from './pages/policies';
import { Schedules } from './pages/schedules';
import { SignIn } from './pages/sign-in';
import { Skills } from './pages/skills';
import { WhatIf } from './pages/what-if';
import { Empty, Trouble, useLoad } from './parts/load';
import { Safety } from './parts/safety';
import { Shell } from './parts/shell';
import { applyTheme } from './parts/theme';
import { followLinks, go, useLocation } from './router';
import { useStore } from './store';

function Console() {
  const url = useLocation();
  const who = useStore(me);
  const isSignIn = url.pathname === '/sign-in';
  const { error, reload } = useLoad(isSignIn ? 'sign-in' : 'me', async () => {
    if (!isSignIn && !me.value) me.set(await get<Me>('/v1/me'));
  });
  useEffect(() => {
    if (who !== null || isSignIn) return;
    const here = url.pathname + url.search;
    go(here === '/' ? '/sign-in' : `/sign-in?next=${encodeURIComponent(here)}`, 'replace');
  }, [who, isSignIn]);
  if (isSignIn) return <SignIn />;
  if (who)
    return (
      <Shell>
        <Safety place={url.pathname}>{page(url)}</Safety>
      </Shell>
    );
  return error && who !== null ? (
    <main class="alone">
      <Trouble error={error} retry={reload} />
    </main>
  ) : null;
}

function page(url: URL) {
  const [, name, id] = url.pathname.split('/');
  switch (name) {
    case '':
    case 'executions':
      return id ? <Execution key={id} id={id} /> : <Executions />;
    case 'approvals':
      return <Approvals />;
    case 'skills':
      return <Skills />;
    case 'policies':
      return url.searchParams.has('try') ? <WhatIf /> : <Policies />;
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
        <Empty title="There is no such page">
          <a href="/executions">Go to the executions</a>
        </Empty>
      );
  }
}

window.addEventListener('unhandledrejection', ({ reason }) => console.error(wordsOf(reason)));
applyTheme();
followLinks();
render(<Console />, document.getElementById('console') as HTMLElement);

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { get, me, reachable, request } from '../api/client';
import { feedPosition, link, openFeed, useFeed } from '../api/shared-feed';
import { clock } from '../model/time';
import { go, useLocation } from '../router';
import { Store, useStore } from '../store';
import { useThrottled } from './load';
import { Shortcuts } from './shortcuts';
import { ThemeSwitch } from './theme';
import { useNow } from './time';

/** The number of steps that are waiting for the user's vote. */
export const pendingApprovalCount = new Store<number | undefined>(undefined);
/** Approvals can also expire, which no event reports immediately. */
const POLL_INTERVAL_MS = 60_000;
const COUNT_MS = 1000;

/** The subject of the current page. If set, it replaces the page name in the document title. */
export const topic = new Store('');

export async function refreshPendingCount() {
  try {
    const page = await get<'approval.list'>('/v1/approvals', { limit: 1, atLeast: feedPosition() });
    pendingApprovalCount.set(page.total);
  } catch {
    // Keep the previous count. The page itself reports the error.
  }
}

interface NavItem {
  path: string;
  name: string;
  grant: string;
  icon: string;
  /** On phones this page is in the user menu, because the navigation bar has room for only five. */
  isSecondary?: boolean;
}

const PAGES: NavItem[] = [
  { path: '/executions', name: 'Executions', grant: 'execution.read', icon: 'M3 5h14M3 10h14M3 15h9' },
  { path: '/approvals', name: 'Approvals', grant: 'execution.read', icon: 'M4 10.5l4 4l8-9' },
  {
    path: '/skills',
    name: 'Skills',
    grant: 'skill.read',
    icon: 'M4 4h5v5H4zM11 4h5v5h-5zM4 11h5v5H4zM11 13.5h5M13.5 11v5',
  },
  { path: '/policies', name: 'Policies', grant: 'policy.read', icon: 'M5 3h10v14H5zM8 7h4M8 10h4M8 13h2' },
  {
    path: '/incidents',
    name: 'Incidents',
    grant: 'execution.read',
    icon: 'M10 3l8 14H2zM10 8.5v4M10 14.2v.6',
  },
  { path: '/schedules', name: 'Schedules', grant: 'schedule.list', icon: '', isSecondary: true },
  { path: '/log', name: 'Log', grant: 'trace.read', icon: '', isSecondary: true },
  { path: '/health', name: 'Health', grant: 'health.read', icon: '', isSecondary: true },
];

export function Shell({ children }: { children: ComponentChildren }) {
  const who = useStore(me);
  const { pathname } = useLocation();
  const waiting = useStore(pendingApprovalCount);
  const about = useStore(topic);
  const isAt = (path: string) => (pathname === '/' ? '/executions' : pathname).startsWith(path);
  useEffect(() => {
    const poll = () => document.visibilityState === 'visible' && refreshPendingCount();
    poll();
    const timer = setInterval(poll, POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, []);
  useEffect(() => {
    const sign = waiting ? `(${waiting}) ` : '';
    const page = PAGES.find(({ path }) => isAt(path));
    document.title = `${sign}${about || (page?.name ?? 'Console')} – Control Plane`;
  }, [pathname, waiting, about]);
  const feedKey = who && `${who.workspace}/${who.id}`;
  useEffect(() => (feedKey ? openFeed(feedKey) : undefined), [feedKey]);
  const countSoon = useThrottled(refreshPendingCount, COUNT_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => /\.execution\./.test(type)) && countSoon(),
    restart: countSoon,
  });
  const shown = useRef(pathname);
  useEffect(() => {
    // After navigation, move the focus to the top of the page for keyboard and screen reader users.
    if (shown.current !== pathname) document.getElementById('content')?.focus({ preventScroll: true });
    shown.current = pathname;
  }, [pathname]);
  if (!who) return null;
  const navItems = PAGES.filter(({ grant }) => who.grants.includes(grant));
  const signOut = async () => {
    await request('DELETE', '/session').catch(() => undefined);
    me.set(null);
    go('/sign-in');
  };
  return (
    <>
      <a class="skip" href="#content">
        Skip to content
      </a>
      <header class="top">
        <a class="brand" href="/executions">
          <Logo />
          <b>Control Plane</b>
          <span>{who.workspace}</span>
        </a>
        <nav aria-label="Pages">
          {navItems.map(({ path, name, icon, isSecondary }) => (
            <a
              key={path}
              href={path}
              class={isSecondary ? 'rare' : undefined}
              aria-current={isAt(path) ? 'page' : undefined}
            >
              <svg width="20" height="20" viewBox="0 0 20 20" aria-hidden="true">
                <path d={icon} />
              </svg>
              <span>{name}</span>
              {path === '/approvals' && !!waiting && (
                <b class="count">
                  {waiting}
                  <span class="visually-hidden"> awaiting your approval</span>
                </b>
              )}
            </a>
          ))}
        </nav>
        <div class="top-end">
          <Clock />
          <Shortcuts />
          <ThemeSwitch />
          <details class="who">
            <summary>
              <span>{who.id}</span>
            </summary>
            <div>
              <ul class="rare-places">
                {navItems
                  .filter(({ isSecondary }) => isSecondary)
                  .map(({ path, name }) => (
                    <li key={path}>
                      <a href={path}>{name}</a>
                    </li>
                  ))}
              </ul>
              <p>
                Signed in as <b>{who.id}</b> in workspace <b>{who.workspace}</b>
              </p>
              <ul>
                {who.grants.map((grant) => (
                  <li key={grant}>{grant}</li>
                ))}
              </ul>
              <button type="button" onClick={signOut}>
                Sign out
              </button>
            </div>
          </details>
        </div>
      </header>
      <Banner />
      <main id="content" tabIndex={-1}>
        {children}
      </main>
    </>
  );
}

export function Logo() {
  return (
    <svg class="mark" width="22" height="52" viewBox="0 0 22 52" aria-hidden="true">
      <path d="M11 0v52" stroke="currentColor" stroke-width="3" />
      <circle cx="11" cy="26" r="8.5" fill="#fc0" stroke="var(--board)" stroke-width="3" />
    </svg>
  );
}

function Clock() {
  const now = useNow();
  const { state } = useStore(link);
  const message = { none: 'Not live', opening: 'Connecting', live: 'Live', cut: 'Disconnected' }[state];
  return (
    <span class={`clock clock-${state}`} title={`Control plane time. ${message}.`}>
      <i aria-hidden="true" />
      {clock(now, now)}
    </span>
  );
}

/** How far the view can lag before a warning appears. */
const LAG_WARNING_MS = 5000;
/** The delay before a disconnect is reported. The feed often reconnects immediately. */
const DISCONNECT_WARNING_MS = 2000;

function Banner() {
  const { state, since, behind } = useStore(link);
  const isReachable = useStore(reachable);
  const now = useNow();
  const elapsed = Date.now() - since;
  let message = '';
  if (!isReachable) {
    message = 'The control plane is unreachable, so this page may be out of date. Retrying automatically.';
  } else if (state === 'cut' && elapsed > DISCONNECT_WARNING_MS) {
    message = `Live updates stopped at ${clock(now - elapsed, now)}. They will resume from that point once reconnected.`;
  } else if (state === 'live' && behind > LAG_WARNING_MS) {
    message = 'This view is catching up and does not include the latest changes yet.';
  }
  return (
    <div class="banner" role="status" hidden={!message}>
      {message}
    </div>
  );
}

import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { get, me, reachable, request } from '../api/client';
import { link, openFeed, reached, useFeed } from '../api/shared';
import type { ApprovalSummary, Page } from '../api/types';
import { clock } from '../model/time';
import { go, useLocation } from '../router';
import { Store, useStore } from '../store';
import { Keys } from './keys';
import { useThrottled } from './load';
import { ThemeSwitch } from './theme';
import { useNow } from './time';

/** How many steps wait for a vote of the reader. */
export const waitingForMe = new Store<number | undefined>(undefined);
/** Approvals also expire, of which no event tells at once. */
const ASKED_EVERY_MS = 60_000;
const COUNT_MS = 1000;

/** What the page is about, if that is more than its name. */
export const topic = new Store('');

export async function countWaiting() {
  try {
    const page = await get<Page<ApprovalSummary>>('/v1/approvals', { limit: 1, atLeast: reached() });
    waitingForMe.set(page.total);
  } catch {
    // The number stays as it was. The page itself says what is wrong.
  }
}

interface Place {
  path: string;
  name: string;
  grant: string;
  icon: string;
  /** Phones have it in the menu of the reader, because their bar has room for five. */
  isRare?: boolean;
}

const PAGES: Place[] = [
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
  { path: '/schedules', name: 'Schedules', grant: 'schedule.list', icon: '', isRare: true },
  { path: '/log', name: 'Log', grant: 'trace.read', icon: '', isRare: true },
  { path: '/health', name: 'Health', grant: 'health.read', icon: '', isRare: true },
];

export function Shell({ children }: { children: ComponentChildren }) {
  const who = useStore(me);
  const { pathname } = useLocation();
  const waiting = useStore(waitingForMe);
  const about = useStore(topic);
  const isAt = (path: string) => (pathname === '/' ? '/executions' : pathname).startsWith(path);
  useEffect(() => {
    const ask = () => document.visibilityState === 'visible' && countWaiting();
    ask();
    const timer = setInterval(ask, ASKED_EVERY_MS);
    return () => clearInterval(timer);
  }, []);
  useEffect(() => {
    const sign = waiting ? `(${waiting}) ` : '';
    const page = PAGES.find(({ path }) => isAt(path));
    document.title = `${sign}${about || (page?.name ?? 'Console')} – Control Plane`;
  }, [pathname, waiting, about]);
  const whose = who && `${who.workspace}/${who.id}`;
  useEffect(() => (whose ? openFeed(whose) : undefined), [whose]);
  const countSoon = useThrottled(countWaiting, COUNT_MS);
  useFeed({
    take: (events) => events.some(({ type }) => /\.execution\./.test(type)) && countSoon(),
    restart: countSoon,
  });
  const shown = useRef(pathname);
  useEffect(() => {
    // Another page begins at its top, for the keyboard and for screen readers too.
    if (shown.current !== pathname) document.getElementById('content')?.focus({ preventScroll: true });
    shown.current = pathname;
  }, [pathname]);
  if (!who) return null;
  const places = PAGES.filter(({ grant }) => who.grants.includes(grant));
  const signOut = async () => {
    await request('DELETE', '/session').catch(() => undefined);
    me.set(null);
    go('/sign-in');
  };
  return (
    <>
      <a class="skip" href="#content">
        Skip to the content
      </a>
      <header class="top">
        <a class="brand" href="/executions">
          <Mark />
          <b>Control Plane</b>
          <span>{who.workspace}</span>
        </a>
        <nav aria-label="Pages">
          {places.map(({ path, name, icon, isRare }) => (
            <a
              key={path}
              href={path}
              class={isRare ? 'rare' : undefined}
              aria-current={isAt(path) ? 'page' : undefined}
            >
              <svg width="20" height="20" viewBox="0 0 20 20" aria-hidden="true">
                <path d={icon} />
              </svg>
              <span>{name}</span>
              {path === '/approvals' && !!waiting && (
                <b class="count">
                  {waiting}
                  <span class="unseen-text"> waiting for you</span>
                </b>
              )}
            </a>
          ))}
        </nav>
        <div class="top-end">
          <Clock />
          <Keys />
          <ThemeSwitch />
          <details class="who">
            <summary>
              <span>{who.id}</span>
            </summary>
            <div>
              <ul class="rare-places">
                {places
                  .filter(({ isRare }) => isRare)
                  .map(({ path, name }) => (
                    <li key={path}>
                      <a href={path}>{name}</a>
                    </li>
                  ))}
              </ul>
              <p>
                Signed in as <b>{who.id}</b> in the workspace <b>{who.workspace}</b>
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

export function Mark() {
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
  const words = { none: 'Not live', opening: 'Connecting', live: 'Live', cut: 'Cut' }[state];
  return (
    <span class={`clock clock-${state}`} title={`The clock of the control plane. ${words}.`}>
      <i aria-hidden="true" />
      {clock(now, now)}
    </span>
  );
}

/** Seconds that a view may be behind before people are told. */
const BEHIND_MS = 5000;
/** A feed is often there again at once. */
const CUT_MS = 2000;

function Banner() {
  const { state, since, behind } = useStore(link);
  const isReachable = useStore(reachable);
  const now = useNow();
  const gone = Date.now() - since;
  let words = '';
  if (!isReachable) {
    words = 'The control plane does not answer. What you see may be old. It is asked again until it does.';
  } else if (state === 'cut' && gone > CUT_MS) {
    words = `Live updates stopped at ${clock(now - gone, now)}. They go on where they stopped as soon as possible.`;
  } else if (state === 'live' && behind > BEHIND_MS) {
    words = 'This view is behind and catches up. The latest changes are not in it yet.';
  }
  return (
    <div class="banner" role="status" hidden={!words}>
      {words}
    </div>
  );
}

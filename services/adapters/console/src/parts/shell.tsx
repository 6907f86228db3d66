import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { get, may, mayOwn, mayReview, me, reachable } from '../api/client';
import { workspaces } from '../api/session';
import { feedPosition, link, openFeed, useFeed } from '../api/shared-feed';
import { rememberWorkspace } from '../api/workspace';
import { approvableCount } from '../model/approval';
import { clock } from '../model/time';
import { useLocation } from '../router';
import { Store, useStore } from '../store';
import { CommandButton } from './command-button';
import { EmergencyStop } from './emergency-stop';
import { Holds } from './holds';
import { useThrottled } from './load';
import { Navigation, Tabs, useMenuDismissal } from './navigation';
import { pageAt } from './pages';
import { Shortcuts } from './shortcuts';
import { useNow } from './time';
import { TrialMode } from './trial-mode';
import { UserMenu } from './user-menu';
import { WorkspaceMenu } from './workspaces';

/** The number of steps that are waiting for the user's vote. */
export const pendingApprovalCount = new Store<number | undefined>(undefined);
/** Approvals can also expire, which no event reports immediately. */
const POLL_INTERVAL_MS = 60_000;
const COUNT_MS = 1000;
/** Only an entry shows whether the user can approve it. Entries beyond this number are assumed to be approvable. */
const COUNTED_MAX = 50;

/** The subject of the current page. If set, it replaces the page name in the document title. */
export const topic = new Store('');

export async function refreshPendingCount() {
  if (!mayReview()) return;
  try {
    const page = await get<'approval.list'>('/v1/approvals', { limit: COUNTED_MAX, atLeast: feedPosition() });
    pendingApprovalCount.set(approvableCount(page));
  } catch {
    // Keep the previous count. The page itself reports the error.
  }
}

export function Shell({ children }: { children: ComponentChildren }) {
  const who = useStore(me);
  const { pathname } = useLocation();
  const waiting = useStore(pendingApprovalCount);
  const about = useStore(topic);
  const [holdsPlaced, setHoldsPlaced] = useState(0);
  const page = pageAt(pathname);
  const hasOthers = useStore(workspaces).length > 1;
  useEffect(() => {
    window.addEventListener('focus', rememberWorkspace);
    return () => window.removeEventListener('focus', rememberWorkspace);
  }, []);
  useEffect(() => {
    const poll = () => document.visibilityState === 'visible' && refreshPendingCount();
    poll();
    const timer = setInterval(poll, POLL_INTERVAL_MS);
    return () => clearInterval(timer);
  }, []);
  useEffect(() => {
    const sign = waiting ? `(${waiting}) ` : '';
    const where = hasOthers ? ` – ${who?.workspace}` : '';
    document.title = `${sign}${about || (page?.name ?? 'Console')}${where} – Control Plane`;
  }, [page, waiting, about, hasOthers]);
  const feedKey = who && mayOwn('execution.read') && `${who.workspace}/${who.id}`;
  useEffect(() => (feedKey ? openFeed(feedKey) : undefined), [feedKey]);
  const countSoon = useThrottled(refreshPendingCount, COUNT_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => /\.execution\./.test(type)) && countSoon(),
    restart: countSoon,
  });
  const shown = useRef(pathname);
  useLayoutEffect(() => {
    // After navigation, move the focus to the top of the page for keyboard and screen reader users.
    // A deferred effect could take the focus from a field that the user has already selected.
    if (shown.current !== pathname) document.getElementById('content')?.focus({ preventScroll: true });
    shown.current = pathname;
  }, [pathname]);
  useMenuDismissal(pathname);
  if (!who) return null;
  return (
    <>
      <a class="skip" href="#content">
        Skip to content
      </a>
      <header class="top">
        <a class="brand" href="/" aria-label="Control Plane">
          <Logo />
          <b>Control Plane</b>
        </a>
        <WorkspaceMenu current={who.workspace} page={page?.path ?? '/'} />
        <Navigation current={page} waiting={waiting} />
        <div class="top-end">
          <LiveStatus />
          <CommandButton />
          <EmergencyStop refresh={() => setHoldsPlaced(holdsPlaced + 1)} />
          <UserMenu who={who} />
        </div>
      </header>
      {may('execution.read') && <Holds round={holdsPlaced} />}
      {may('policy.read') && <TrialMode />}
      <Tabs current={page} />
      <Shortcuts />
      <Banner />
      <main id="content" tabIndex={-1}>
        {children}
      </main>
    </>
  );
}

export function Logo() {
  return (
    <svg class="mark" width="24" height="24" viewBox="0 0 24 24" aria-hidden="true">
      <rect width="24" height="24" rx="6" />
      <path d="M12 0v24" />
      <circle cx="12" cy="12" r="5.5" />
    </svg>
  );
}

function LiveStatus() {
  const { state } = useStore(link);
  const message = { none: 'Not live', opening: 'Connecting', live: 'Live', cut: 'Disconnected' }[state];
  return (
    <span class={`clock clock-${state}`}>
      <i aria-hidden="true" />
      {message}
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

import { Store, useStore } from './store';

/** The current URL, without the origin. */
const here = new Store(current());

function current(): string {
  return location.pathname + location.search;
}

export function go(to: string, how: 'push' | 'replace' = 'push') {
  if (to === current()) return;
  history[how === 'push' ? 'pushState' : 'replaceState'](null, '', to);
  here.set(current());
  if (how === 'push') window.scrollTo(0, 0);
}

export function useLocation(): URL {
  return new URL(useStore(here), location.origin);
}

/** Returns the URL with updated query parameters. `null` removes a parameter. */
export function withQuery(url: URL, changes: Record<string, string | null>): string {
  const next = new URL(url);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null || value === '') next.searchParams.delete(name);
    else next.searchParams.set(name, value);
  }
  return next.pathname + next.search;
}

/** Replaces the query in place, so that the Back button leaves the page instead of reverting a filter. */
export function setQuery(changes: Record<string, string | null>) {
  go(withQuery(new URL(location.href), changes), 'replace');
}

/** Handles links to console pages without a full page load. */
export function followLinks() {
  window.addEventListener('popstate', () => here.set(current()));
  document.addEventListener('click', (event) => {
    if (event.defaultPrevented || event.button !== 0) return;
    if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    const anchor = (event.target as Element).closest?.('a');
    if (!anchor || anchor.target || anchor.hasAttribute('download')) return;
    const url = new URL(anchor.href);
    if (url.origin !== location.origin || /^\/(?:v1|session)(?:\/|$)/.test(url.pathname)) return;
    // A link to another workspace must load a new page.
    if (url.hash || url.searchParams.has('workspace')) return;
    event.preventDefault();
    go(url.pathname + url.search);
  });
}

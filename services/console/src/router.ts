import { Store, useStore } from './store';

/** The address of the page, without the host. */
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

/** The address with other values in its query. `null` removes a name. */
export function withQuery(url: URL, changes: Record<string, string | null>): string {
  const next = new URL(url);
  for (const [name, value] of Object.entries(changes)) {
    if (value === null || value === '') next.searchParams.delete(name);
    else next.searchParams.set(name, value);
  }
  return next.pathname + next.search;
}

/** Changes the query in place, so that "back" leaves the page and not the filter. */
export function setQuery(changes: Record<string, string | null>) {
  go(withQuery(new URL(location.href), changes), 'replace');
}

/** Links to pages of the console open without loading it again. */
export function followLinks() {
  window.addEventListener('popstate', () => here.set(current()));
  document.addEventListener('click', (event) => {
    if (event.defaultPrevented || event.button !== 0) return;
    if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    const anchor = (event.target as Element).closest?.('a');
    if (!anchor || anchor.target || anchor.hasAttribute('download')) return;
    const url = new URL(anchor.href);
    if (url.origin !== location.origin || /^\/(?:v1|session)(?:\/|$)/.test(url.pathname)) return;
    if (url.hash) return;
    event.preventDefault();
    go(url.pathname + url.search);
  });
}

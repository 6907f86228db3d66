import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { mayOpen, type NavItem, PAGES } from './pages';

/** Links to the pages. Those that have no room move to the More menu, starting with the secondary ones. */
export function Navigation({
  current,
  waiting,
}: {
  current: NavItem | undefined;
  waiting: number | undefined;
}) {
  const pages = PAGES.filter(mayOpen);
  const primary = pages.filter((page) => !page.isSecondary);
  const ranked = [...primary, ...pages.filter((page) => page.isSecondary)];
  const element = useRef<HTMLElement>(null);
  const [room, setRoom] = useState({ count: pages.length });
  useLayoutEffect(() => {
    const reset = () =>
      setRoom({ count: matchMedia('(max-width: 700px)').matches ? primary.length : pages.length });
    reset();
    window.addEventListener('resize', reset);
    return () => window.removeEventListener('resize', reset);
  }, [pages.length]);
  // Removes one link for each render until the rest have room. This finishes before the browser paints.
  useLayoutEffect(() => {
    const right = (node?: Element | null) => node?.getBoundingClientRect().right ?? 0;
    if (room.count > 0 && right(element.current?.lastElementChild) > right(element.current) + 1) {
      setRoom(({ count }) => ({ count: Math.min(count, room.count - 1) }));
    }
  });
  const overflow = ranked.slice(room.count);
  const link = (page: NavItem) => (
    <a key={page.path} href={page.path} aria-current={page === current ? 'page' : undefined}>
      <Icon path={page.icon} />
      <span>{page.name}</span>
      {page.path === '/approvals' && !!waiting && (
        <b class="count">
          {waiting}
          <span class="visually-hidden"> awaiting your approval</span>
        </b>
      )}
    </a>
  );
  return (
    <nav aria-label="Pages" ref={element}>
      {pages.filter((page) => !overflow.includes(page)).map(link)}
      {overflow.length > 0 && (
        <details class="menu more-pages">
          <summary aria-current={current && overflow.includes(current) ? 'true' : undefined}>
            <Icon path="M3 10h2M9 10h2M15 10h2" />
            More
          </summary>
          <div>{overflow.map(link)}</div>
        </details>
      )}
    </nav>
  );
}

const Icon = ({ path }: { path: string }) => (
  <svg width="20" height="20" viewBox="0 0 20 20" aria-hidden="true">
    <path d={path} />
  </svg>
);

const openMenus = () => document.querySelectorAll<HTMLDetailsElement>('.top .menu[open]');

/** Closes the header's menus after navigation, on a click elsewhere, and on Escape. */
export function useMenuDismissal(pathname: string) {
  useLayoutEffect(() => {
    for (const menu of openMenus()) menu.open = false;
  }, [pathname]);
  useEffect(() => {
    const onClick = (event: MouseEvent) => {
      const target = event.target as Element;
      for (const menu of openMenus()) menu.open = event.composedPath().includes(menu) && !target.closest('a');
    };
    const onKeyDown = ({ key }: KeyboardEvent) => {
      if (key !== 'Escape') return;
      for (const menu of openMenus()) {
        menu.open = false;
        menu.querySelector('summary')?.focus();
      }
    };
    document.addEventListener('click', onClick);
    document.addEventListener('keydown', onKeyDown);
    return () => {
      document.removeEventListener('click', onClick);
      document.removeEventListener('keydown', onKeyDown);
    };
  }, []);
}

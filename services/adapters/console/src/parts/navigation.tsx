import { useEffect, useLayoutEffect } from 'preact/hooks';
import { Icon } from './icon';
import { DESTINATIONS, type NavItem, pagesOf } from './pages';

interface Props {
  current: NavItem | undefined;
  /** The number of requests that are waiting for the user's vote. */
  waiting: number | undefined;
}

/** Links to the top-level destinations. Each opens the first of its pages that the user may open. */
export function Navigation({ current, waiting }: Props) {
  return (
    <nav aria-label="Pages">
      {DESTINATIONS.map(({ name, icon }) => {
        const [first] = pagesOf(name);
        if (!first) return null;
        return (
          <a key={name} href={first.path} aria-current={name === current?.destination ? 'page' : undefined}>
            <Icon path={icon} />
            <span>{name}</span>
            {name === 'Inbox' && !!waiting && (
              <b class="count">
                {waiting}
                <span class="visually-hidden"> awaiting your approval</span>
              </b>
            )}
          </a>
        );
      })}
    </nav>
  );
}

/** Links to the pages of the current destination, if it has several. */
export function Tabs({ current }: Pick<Props, 'current'>) {
  const pages = current?.destination ? pagesOf(current.destination) : [];
  if (pages.length < 2) return null;
  return (
    <nav class="page-tabs" aria-label={current?.destination}>
      {pages.map((page) => (
        <a key={page.path} href={page.path} aria-current={page === current ? 'page' : undefined}>
          {page.name}
        </a>
      ))}
    </nav>
  );
}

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

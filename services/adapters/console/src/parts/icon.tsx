export const ICONS = {
  check: 'M4 10.5l4 4l8-9',
  lock: 'M4 9h12v8H4zM7 9V6a3 3 0 0 1 6 0v3',
  search: 'M9 3a6 6 0 1 0 0 12a6 6 0 0 0 0-12M13.5 13.5L18 18',
  tray: 'M3 11l2-7h10l2 7v5H3zM3 11h4l1 2h4l1-2h4',
  warning: 'M10 3l8 14H2zM10 8.5v3.5M10 14.4v.2',
};

/** A line icon on a 20-unit grid. It is decorative, so the adjacent text must have the same meaning. */
export function Icon({ path, size = 20 }: { path: string; size?: number }) {
  return (
    <svg class="line-icon" width={size} height={size} viewBox="0 0 20 20" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}

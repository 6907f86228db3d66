/** The console's pages, and the grant that each one requires. */

import { may, mayOwn, me } from '../api/client';
import { ICONS } from './icon';
import { EmptyState } from './load';
import { whoCan } from './who-can';

export interface NavItem {
  path: string;
  name: string;
  grant: string;
  /** Other grants that also open the page. */
  alternatives?: string[];
  /** Whether the page also works with the grant's `.own` variant. */
  acceptsOwn?: boolean;
  /** The top-level destination that the page belongs to. Its pages are displayed as tabs. */
  destination?: Destination['name'];
  /** The key that opens the page after `g`. */
  shortcut?: string;
  /** Other words that find the page in the command menu. */
  keywords?: string;
}

const RETENTION_GRANTS = ['retention.read', 'retention.manage', 'erasure.request'];

/** Any one of a section's grants opens it. */
export const ADMIN_SECTIONS = [
  { id: 'users', name: 'Users', grants: ['principal.read', 'principal.manage'] },
  { id: 'notifications', name: 'Notifications', grants: ['notice.read', 'notice.set'] },
  { id: 'standing-approvals', name: 'Standing approvals', grants: ['task.close'] },
  { id: 'retention', name: 'Retention', grants: RETENTION_GRANTS },
  { id: 'erasure', name: 'Erasure', grants: RETENTION_GRANTS },
] as const;

export const DESTINATIONS = [
  { name: 'Inbox', icon: ICONS.tray },
  { name: 'Activity', icon: 'M2 10h4l2-6l4 12l2-6h4' },
  { name: 'Agents', icon: 'M4 7h12v9H4zM10 7V3M8 11v1M12 11v1' },
  { name: 'Tools', icon: 'M7 2v4M13 2v4M5 6h10v4a5 5 0 0 1-10 0zM10 15v3' },
  { name: 'Rules', icon: 'M10 2l6 2v6c0 4-3 6-6 8c-3-2-6-4-6-8V4zM7.5 10l2 2l3-4' },
  { name: 'Settings', icon: 'M3 6h14M3 14h14M7 3.5v5M13 11.5v5' },
] as const;

export type Destination = (typeof DESTINATIONS)[number];

export const PAGES: NavItem[] = [
  {
    path: '/approvals',
    name: 'Inbox',
    destination: 'Inbox',
    grant: 'execution.read',
    alternatives: ['execution.approve'],
    shortcut: 'a',
    keywords: 'approvals',
  },
  {
    path: '/executions',
    name: 'Calls',
    destination: 'Activity',
    grant: 'execution.read',
    acceptsOwn: true,
    shortcut: 'e',
    keywords: 'executions',
  },
  {
    path: '/overview',
    name: 'Overview',
    destination: 'Activity',
    grant: 'execution.read',
    shortcut: 'o',
    keywords: 'budgets',
  },
  { path: '/tasks', name: 'Tasks', destination: 'Activity', grant: 'execution.read', acceptsOwn: true },
  {
    path: '/schedules',
    name: 'Schedules',
    destination: 'Activity',
    grant: 'schedule.list',
    acceptsOwn: true,
    shortcut: 'c',
  },
  { path: '/agents', name: 'Agents', destination: 'Agents', grant: 'execution.read' },
  {
    path: '/skills',
    name: 'Tools',
    destination: 'Tools',
    grant: 'skill.read',
    shortcut: 's',
    keywords: 'skills',
  },
  {
    path: '/policies',
    name: 'Rules',
    destination: 'Rules',
    grant: 'policy.read',
    shortcut: 'p',
    keywords: 'policies policy',
  },
  {
    path: '/admin',
    name: 'Workspace',
    destination: 'Settings',
    grant: 'principal.read',
    alternatives: ADMIN_SECTIONS.flatMap(({ grants }) => grants),
    keywords: 'administration',
  },
  { path: '/incidents', name: 'Incidents', destination: 'Settings', grant: 'execution.read', shortcut: 'i' },
  {
    path: '/log',
    name: 'Event log',
    destination: 'Settings',
    grant: 'execution.read',
    acceptsOwn: true,
    shortcut: 'l',
  },
  { path: '/health', name: 'Health', destination: 'Settings', grant: 'health.read', shortcut: 'h' },
  { path: '/accounts', name: 'Connected accounts', grant: 'skill.read', keywords: 'connections' },
  { path: '/setup', name: 'Get started', grant: 'skill.install', keywords: 'setup' },
];

export const mayOpen = ({ grant, alternatives = [], acceptsOwn }: NavItem) =>
  [grant, ...alternatives].some(acceptsOwn ? mayOwn : may);

/** Returns the pages of a destination that the user may open. */
export const pagesOf = (destination: Destination['name']) =>
  PAGES.filter((page) => page.destination === destination && mayOpen(page));

export const pageAt = (pathname: string) => PAGES.find((page) => page.path === `/${pathname.split('/')[1]}`);

/** Replaces a page that the user may not open. */
export function NoAccess({ page }: { page: NavItem | undefined }) {
  if (page && PAGES.some(mayOpen)) {
    return (
      <EmptyState title={`You do not have access to ${page.name}`} icon={ICONS.lock}>
        {whoCan({ grant: page.grant, to: `open it in workspace ${me.value?.workspace}` })}
      </EmptyState>
    );
  }
  return (
    <EmptyState title="The console has no pages for your role" icon={ICONS.lock}>
      To view calls, ask an administrator for a role such as viewer.
    </EmptyState>
  );
}

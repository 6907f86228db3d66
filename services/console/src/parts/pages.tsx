/** The console's pages, and the grant that each one requires. */
import { may, mayOwn, me } from '../api/client';
import { EmptyState } from './load';

export interface NavItem {
  path: string;
  name: string;
  grant: string;
  /** Other grants that also open the page. */
  alternatives?: string[];
  /** Whether the page also works with the grant's `.own` variant. */
  acceptsOwn?: boolean;
  icon: string;
  /** On phones this page is in the More menu, because the navigation bar has room for only five. */
  isSecondary?: boolean;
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

export const PAGES: NavItem[] = [
  {
    path: '/executions',
    name: 'Executions',
    grant: 'execution.read',
    acceptsOwn: true,
    icon: 'M3 5h14M3 10h14M3 15h9',
  },
  { path: '/approvals', name: 'Approvals', grant: 'execution.read', icon: 'M4 10.5l4 4l8-9' },
  { path: '/overview', name: 'Overview', grant: 'execution.read', icon: 'M4 17v-6M10 17V3M16 17V8' },
  { path: '/tasks', name: 'Tasks', grant: 'execution.read', acceptsOwn: true, icon: '', isSecondary: true },
  {
    path: '/skills',
    name: 'Skills',
    grant: 'skill.read',
    icon: '',
    isSecondary: true,
  },
  { path: '/policies', name: 'Policies', grant: 'policy.read', icon: 'M5 3h10v14H5zM8 7h4M8 10h4M8 13h2' },
  {
    path: '/incidents',
    name: 'Incidents',
    grant: 'execution.read',
    icon: 'M10 3l8 14H2zM10 8.5v4M10 14.2v.6',
  },
  {
    path: '/schedules',
    name: 'Schedules',
    grant: 'schedule.list',
    acceptsOwn: true,
    icon: '',
    isSecondary: true,
  },
  { path: '/log', name: 'Log', grant: 'execution.read', acceptsOwn: true, icon: '', isSecondary: true },
  { path: '/health', name: 'Health', grant: 'health.read', icon: '', isSecondary: true },
  {
    path: '/admin',
    name: 'Admin',
    grant: 'principal.read',
    alternatives: ADMIN_SECTIONS.flatMap(({ grants }) => grants),
    icon: '',
    isSecondary: true,
  },
];

export const mayOpen = ({ grant, alternatives = [], acceptsOwn }: NavItem) =>
  [grant, ...alternatives].some(acceptsOwn ? mayOwn : may);

/** Returns the page that a path belongs to. `/` is the first page that the user may open. */
export const pageAt = (pathname: string) =>
  PAGES.find((page) => (pathname === '/' ? mayOpen(page) : page.path === `/${pathname.split('/')[1]}`));

/** Replaces a page that the user may not open. */
export function NoAccess({ page }: { page: NavItem | undefined }) {
  if (page && PAGES.some(mayOpen)) {
    return (
      <EmptyState title={`You do not have access to ${page.name}`}>
        This page requires the grant <code>{page.grant}</code> in workspace <b>{me.value?.workspace}</b>.
      </EmptyState>
    );
  }
  return (
    <EmptyState title="The console has no pages for your role">
      To view executions, ask an administrator for a role such as viewer.
    </EmptyState>
  );
}

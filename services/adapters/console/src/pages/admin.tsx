import type { FunctionComponent } from 'preact';
import { may } from '../api/client';
import { EmptyState } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { ADMIN_SECTIONS } from '../parts/pages';
import { StandingApprovals } from '../parts/standing-approvals';
import { useLocation } from '../router';
import { Erasure } from './admin/erasure';
import { Notifications } from './admin/notifications';
import { Retention } from './admin/retention';
import { Users } from './admin/users';

const CONTENT: Record<(typeof ADMIN_SECTIONS)[number]['id'], FunctionComponent> = {
  users: Users,
  notifications: Notifications,
  'standing-approvals': StandingApprovals,
  retention: Retention,
  erasure: Erasure,
};

export function Admin() {
  const requested = useLocation().searchParams.get('section');
  const allowed = ADMIN_SECTIONS.filter(({ grants }) => grants.some(may));
  const current = ADMIN_SECTIONS.find(({ id }) => id === requested) ?? allowed[0] ?? ADMIN_SECTIONS[0];
  const Content = CONTENT[current.id];
  return (
    <>
      <PageHeader
        title="Settings"
        description="Who has access, who is notified, and how long data is kept."
      />
      <div class="admin">
        <nav aria-label="Workspace settings">
          {allowed.map(({ id, name }) => (
            <a key={id} href={`/admin?section=${id}`} aria-current={id === current.id ? 'page' : undefined}>
              {name}
            </a>
          ))}
        </nav>
        <div>
          {allowed.includes(current) ? (
            <Content />
          ) : (
            <EmptyState title={`You do not have access to ${current.name}`}>
              This section requires the grant <code>{current.grants[0]}</code>.
            </EmptyState>
          )}
        </div>
      </div>
    </>
  );
}

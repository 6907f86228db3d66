import { may } from '../api/client';

/** The role to suggest to someone who lacks a grant. */
const ROLES_BY_GRANT: Record<string, string> = {
  'erasure.request': 'admin',
  'execution.approve': 'approver',
  'execution.read': 'viewer',
  'health.read': 'operator',
  'incident.resolve': 'operator',
  'intent.submit': 'submitter',
  'notice.set': 'admin',
  'policy.activate': 'admin',
  'policy.read': 'viewer',
  'principal.manage': 'user-admin',
  'principal.read': 'admin',
  'retention.manage': 'admin',
  'schedule.create': 'submitter',
  'schedule.list': 'viewer',
  'skill.install': 'admin',
  'skill.read': 'viewer',
};

interface Props {
  grant: string;
  /** What the grant permits, such as "add agents". */
  to: string;
}

export const whoCan = ({ grant, to }: Props) =>
  `Users with the ${ROLES_BY_GRANT[grant] ?? 'admin'} role can ${to}.`;

/** Explains why a control is missing. It renders nothing for a user who has the grant. */
export function WhoCan(props: Props) {
  return may(props.grant) ? null : <small class="who-can">{whoCan(props)}</small>;
}

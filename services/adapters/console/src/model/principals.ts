import type { Input } from '../api/invoke';
import type { Output } from '../api/types';

export type Principal = Output<'principal.get'>['principal'];
type Role = NonNullable<Input<'principal.add'>['roles']>[number];

/** The type check fails if the API adds or removes a role. */
export const ROLES: Record<Role, string> = {
  viewer: 'Reads everything except payloads',
  dashboard: 'Subscribes to views on NATS',
  approver: 'Votes on requests, and reads all calls',
  'team-approver': 'Votes, and reads only the calls that they decide',
  submitter: 'Submits work, and cancels anyone’s',
  operator: 'Pauses, retries and cancels work',
  auditor: 'Reviews and exports the audit trail',
  admin: 'Manages policies, skills and data',
  'user-admin': 'Manages users; can assign any role',
  'workspace-admin': 'Creates workspaces (in global only)',
  agent: 'Submits and controls its own work',
  'agent-host': 'Opens tasks for agents',
  planner: 'Drafts plans for intents',
  worker: 'Reports the results of steps',
};

export const permissionsOf = ({ roles, grants }: Principal) => [...roles, ...grants].join(', ');

/** The steps of an empty installation. */
import { may } from '../api/client';
import { allPages, invoke } from '../api/invoke';

export const isBuiltIn = (skillKey: string) => skillKey.startsWith('core.');

export async function hasTools(atLeast?: string): Promise<boolean> {
  const { items } = await invoke('skill.list', { limit: 50, atLeast });
  return items.some(({ skillKey }) => !isBuiltIn(skillKey));
}

export async function hasCalls(): Promise<boolean> {
  const { items } = await invoke('execution.list', { limit: 1 });
  return items.length > 0;
}

/** Whether the user can set up the workspace, and no call has been made in it yet. It never rejects. */
export async function needsSetup(): Promise<boolean> {
  if (!may('skill.install') || !may('skill.read')) return false;
  const isUsed = may('execution.read') ? hasCalls() : hasTools();
  return !(await isUsed.catch(() => true));
}

/** Whether an agent was added. `up` creates its own identities in the principals file. */
export async function hasAgents(): Promise<boolean> {
  const pages = await allPages('principal.list', { limit: 500 });
  return pages.some(({ items }) => items.some(({ type, source }) => type === 'agent' && source === 'api'));
}

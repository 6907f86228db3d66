/** Looks up the installed skills, actions and playbooks. */
import { may } from './client';
import { allPages } from './invoke';
import type { ActionSummary } from './types';

const limit = 200;

export async function listSkills() {
  return may('skill.read') ? (await allPages('skill.list', { limit })).flatMap(({ items }) => items) : [];
}

/** Returns the playbooks, with names that include their skill. */
export async function listPlaybooks() {
  return (await listSkills()).flatMap(({ skillKey, playbooks = [] }) =>
    playbooks.map((one) => ({ ...one, name: `${skillKey}/${one.name}` })),
  );
}

export async function listActions(
  filter: { skillKey?: string | undefined; text?: string | undefined } = {},
): Promise<ActionSummary[]> {
  return may('skill.read')
    ? (await allPages('action.list', { ...filter, limit })).flatMap(({ items }) => items)
    : [];
}

/** Returns a step's action in the version that its plan uses. Without it, forms fall back to JSON. */
export async function actionOfStep({ uses = '', action }: { uses?: string; action?: string }) {
  const [skillKey, version] = uses.split(/[@#]/);
  const actions = await listActions({ skillKey, text: action }).catch(() => []);
  return actions.find((one) => one.action === action && one.version === version);
}

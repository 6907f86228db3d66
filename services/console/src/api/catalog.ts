/** Looks up the installed actions. */
import { get, may } from './client';
import type { ActionSummary } from './types';

/** Returns the items of every page of a list. */
export async function allPages<Item>(
  load: (page: {
    limit: number;
    cursor: string | undefined;
  }) => Promise<{ items: Item[]; nextCursor?: string }>,
): Promise<Item[]> {
  const items: Item[] = [];
  let cursor: string | undefined;
  do {
    const page = await load({ limit: 200, cursor });
    items.push(...page.items);
    cursor = page.nextCursor;
  } while (cursor);
  return items;
}

export async function listActions(
  filter: { skillKey?: string | undefined; text?: string | undefined } = {},
): Promise<ActionSummary[]> {
  return may('skill.read')
    ? allPages((page) => get<'action.list'>('/v1/action.list', { ...filter, ...page }))
    : [];
}

/** Returns a step's action in the version that its plan uses. Without it, forms fall back to JSON. */
export async function actionOfStep({ uses = '', action }: { uses?: string; action?: string }) {
  const [skillKey, version] = uses.split(/[@#]/);
  const actions = await listActions({ skillKey, text: action }).catch(() => []);
  return actions.find((one) => one.action === action && one.version === version);
}

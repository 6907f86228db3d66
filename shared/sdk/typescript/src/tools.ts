import { ControlPlaneError } from './errors.js';
import { parseExact, stringifyExact } from './json.js';
import type { ActionSummary } from './operations.js';

/** An installed action, as a tool definition for a language model. */
export interface Tool {
  name: string;
  description: string;
  /** The JSON Schema of the arguments. */
  schema: Record<string, unknown>;
  /** The action's name in drafts, such as `support.refunds/refund`. */
  uses: string;
  action: ActionSummary;
}

/** The maximum name length that all models accept. */
const NAME_MAX = 64;

export async function toolsOf(actions: ActionSummary[]): Promise<Tool[]> {
  const short = await Promise.all(actions.map(({ uses }) => shortName(uses)));
  return Promise.all(
    actions.map(async (action, index) => {
      const { uses, description = uses, input } = action;
      const name = short[index] ?? '';
      const isTaken = short.indexOf(name) !== short.lastIndexOf(name);
      // Some models reject an object schema without `properties`.
      const schema = { type: 'object', properties: {}, ...(input as object) };
      return { name: isTaken ? await longName(uses) : name, description, schema, uses, action };
    }),
  );
}

/** Returns the action for a tool name. `actions` must list all installed actions. */
export async function usesOf(name: string, actions: ActionSummary[]): Promise<string> {
  const found: string[] = [];
  for (const { uses } of actions) {
    if (name === (await shortName(uses)) || name === (await longName(uses))) found.push(uses);
  }
  if (found.length > 1) {
    const message = `\`${name}\` matches ${found.join(', ')}: specify the action instead`;
    throw new ControlPlaneError('AMBIGUOUS_TOOL', message);
  }
  if (found[0] !== undefined) return found[0];
  throw new ControlPlaneError(
    'UNKNOWN_TOOL',
    `no installed action matches the tool \`${name}\`: see \`tools()\``,
  );
}

/** Returns the arguments of a call, which some models pass as a JSON string. */
export function argumentsOf(uses: string, given: object | string): object {
  if (typeof given !== 'string') return given;
  try {
    const read: unknown = parseExact(given || '{}');
    if (typeof read === 'object' && read !== null && !Array.isArray(read)) return read;
  } catch {}
  throw new ControlPlaneError('INVALID_JSON', `the arguments of \`${uses}\` are not a JSON object`);
}

/** Returns step inputs that pass the arguments unchanged. Arguments that reference a secret remain plan syntax. */
export function asData(given: object): object {
  const text = stringifyExact(given);
  return text.includes('"$') && !text.includes('{"$secret":') ? { $literal: given } : given;
}

const plain = (uses: string) => uses.replace(/[^A-Za-z0-9_-]/gu, '_');

async function shortName(uses: string): Promise<string> {
  const name = plain(uses);
  return name.length <= NAME_MAX ? name : longName(uses);
}

/** Returns a name that is unique among all actions. */
async function longName(uses: string): Promise<string> {
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(uses)));
  return `${plain(uses).slice(0, NAME_MAX - 9)}_${hexadecimal(digest.subarray(0, 4))}`;
}

export function hexadecimal(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

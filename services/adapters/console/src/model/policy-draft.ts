/** A policy bundle as editable text. Fields that the console does not know are kept in the settings. */
import { parseJson, printJson } from '../api/json';
import type { Bundle } from '../api/types';
import { changesOf } from './diff';
import { jsonLines, LineError, pointerSegment } from './json-lines';
import { managedBy } from './managed';
import { CONSOLE_FILE } from './rules';

/** Text by tab. The tab of a Cedar file has a prefix, so that no file name collides with another tab. */
export type Texts = Record<string, string>;

export const SETTINGS = 'Settings';
export const TESTS = 'Tests';
const SCHEMA = 'Schema';
const FILE_PREFIX = 'file:';

export const fileTab = (name: string) => FILE_PREFIX + name;
export const isFile = (tab: string) => tab.startsWith(FILE_PREFIX);
export const tabName = (tab: string) => (isFile(tab) ? tab.slice(FILE_PREFIX.length) : tab);

export interface Problem {
  tab: string | undefined;
  line: number | undefined;
  message: string;
}

export function textsOf({ policies = {}, schema, ...settings }: Bundle): Texts {
  return {
    ...Object.fromEntries(Object.entries(policies).map(([name, text]) => [fileTab(name), text])),
    [SETTINGS]: printJson(settings),
    ...(schema ? { [SCHEMA]: schema } : {}),
  };
}

/** Throws a `LineError` if the settings are invalid. */
export function bundleOf(texts: Texts): Bundle {
  const { [SETTINGS]: settings = '{}', [SCHEMA]: schema, ...files } = texts;
  const lines = jsonLines(settings);
  if (!settings.trimStart().startsWith('{')) throw new LineError(1, 'the settings must be a JSON object');
  const misplaced = lines.get('/policies') ?? (schema ? lines.get('/schema') : undefined);
  if (misplaced) throw new LineError(misplaced, 'this field is edited in its own tab: remove it here');
  return {
    ...(parseJson(settings) as Bundle),
    ...(schema ? { schema } : {}),
    policies: Object.fromEntries(Object.entries(files).map(([tab, text]) => [tabName(tab), text])),
  };
}

/** Returns where each read-only file is edited instead, by tab. */
export function fileOwners(active: Bundle): Record<string, string> {
  const { file, pointers } = managedBy(active);
  const names = Object.keys(active.policies ?? {});
  const managed = names.filter((name) => pointers.includes(`/policies/${pointerSegment(name)}`));
  const owners = Object.fromEntries(managed.map((name) => [fileTab(name), `\`${file}\``]));
  return active.console ? { ...owners, [fileTab(CONSOLE_FILE)]: 'the Rules page' } : owners;
}

export const changedTabs = (before: Texts, after: Texts) =>
  Object.keys({ ...after, ...before }).filter((tab) => before[tab] !== after[tab]);

export const diffsOf = (before: Texts, after: Texts) =>
  changedTabs(before, after).map((tab) => ({
    title: tabName(tab) + (tab in after ? (tab in before ? '' : ' (added)') : ' (removed)'),
    lines: changesOf(before[tab] ?? '', after[tab] ?? ''),
  }));

/** Applies the changes from `base` to `theirs` to a draft. Returns `undefined` if both changed the same tab. */
export function mergeTexts(base: Texts, mine: Texts, theirs: Texts): Texts | undefined {
  const merged = { ...mine };
  for (const tab of changedTabs(base, theirs)) {
    const text = theirs[tab];
    if (mine[tab] !== base[tab] && mine[tab] !== text) return undefined;
    if (text === undefined) delete merged[tab];
    else merged[tab] = text;
  }
  return merged;
}

/** Finds the tab and line of a server finding. */
export function locate(
  texts: Texts,
  finding: { path: string; message: string; file?: string; line?: number; hint?: string },
): Problem {
  const message = finding.hint ? `${finding.message} (${finding.hint})` : finding.message;
  const path = `${finding.path.replace(/^\/bundle\b/, '')}/`;
  const tab = Object.keys(texts).find((it) =>
    isFile(it)
      ? tabName(it) === finding.file || path.startsWith(`/policies/${pointerSegment(tabName(it))}/`)
      : it === SCHEMA && path === '/schema/',
  );
  if (tab) return { tab, line: finding.line, message: message.replace(`line ${finding.line}: `, '') };
  // Pointers are in document order, so the last match is the most specific.
  const line = [...jsonLines(texts[SETTINGS] ?? '{}')]
    .filter(([pointer]) => pointer && path.startsWith(`${pointer}/`))
    .at(-1)?.[1];
  return { tab: line ? SETTINGS : undefined, line, message };
}

/** Whether two bundles differ in more than the console's rules and what is generated from them. */
export function differsBeyondRules(one: Bundle, other: Bundle): boolean {
  const rest = ({ console: record, ...bundle }: Bundle) => {
    const generated = (record?.generated ?? []) as string[];
    const own = <T>(table: string, entries: Record<string, T> = {}) =>
      Object.fromEntries(
        Object.entries(entries).filter(([name]) => !generated.includes(`/${table}/${pointerSegment(name)}`)),
      );
    const { policies, visible, limits, ...settings } = bundle;
    return printJson([own('policies', policies), own('visible', visible), own('limits', limits), settings]);
  };
  return rest(one) !== rest(other);
}

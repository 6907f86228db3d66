/** The pages and actions that the command menu offers. */
import type { ComponentChildren } from 'preact';
import { may } from '../api/client';
import { go } from '../router';
import { isEmergencyStopOpen } from './emergency-stop';
import { ADMIN_SECTIONS, mayOpen, PAGES } from './pages';
import { isShortcutHelpOpen } from './shortcuts';
import { setTheme } from './theme';

export interface Command {
  id: string;
  group: 'Pages' | 'Actions' | 'Calls';
  label: ComponentChildren;
  /** Displayed at the end of the row. */
  note?: ComponentChildren;
  run: () => void;
}

interface Action {
  name: string;
  grant?: string;
  keywords?: string;
  run: () => void;
}

const ACTIONS: Action[] = [
  {
    name: 'Start a call',
    grant: 'intent.submit',
    keywords: 'new execution',
    run: () => go('/executions/new'),
  },
  {
    name: 'Start a batch from a spreadsheet',
    grant: 'intent.submit',
    keywords: 'import csv excel',
    run: () => go('/executions/import'),
  },
  { name: 'Create a schedule', grant: 'schedule.create', keywords: 'new', run: () => go('/schedules/new') },
  {
    name: 'Simulate rule changes',
    grant: 'policy.read',
    keywords: 'edit policy',
    run: () => go('/policies?edit=1'),
  },
  {
    name: 'Emergency stop…',
    grant: 'hold.set',
    keywords: 'hold pause',
    run: () => isEmergencyStopOpen.set(true),
  },
  { name: 'Use the light theme', run: () => setTheme('light') },
  { name: 'Use the dark theme', run: () => setTheme('dark') },
  { name: 'Use the system theme', run: () => setTheme('auto') },
  { name: 'Show keyboard shortcuts', keywords: 'help', run: () => isShortcutHelpOpen.set(true) },
];

/** Returns the commands that the user may run, and in which every word of `search` starts a word. */
export function findCommands(search: string): Command[] {
  const wordsOf = (text: string) => text.toLowerCase().split(/\s+/);
  const matches = (...texts: (string | undefined)[]) => {
    const words = wordsOf(texts.join(' '));
    return wordsOf(search).every((typed) => words.some((word) => word.startsWith(typed)));
  };
  // The sections of the settings would crowd the initial list.
  const sections = ADMIN_SECTIONS.filter(({ grants }) => search && grants.some(may)).map(({ id, name }) => ({
    name,
    path: `/admin?section=${id}`,
    destination: 'Settings',
    keywords: undefined,
  }));
  const pages = [...PAGES.filter(mayOpen), ...sections]
    .filter(({ name, destination, keywords }) => matches(name, destination, keywords))
    .map(
      ({ name, path, destination }): Command => ({
        id: path,
        group: 'Pages',
        label: name,
        note: destination === name ? undefined : destination,
        run: () => go(path),
      }),
    );
  const actions = ACTIONS.filter(
    ({ name, grant, keywords }) => (!grant || may(grant)) && matches(name, keywords),
  ).map(({ name, run }): Command => ({ id: name, group: 'Actions', label: name, run }));
  return [...pages, ...actions];
}

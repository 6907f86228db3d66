import { useEffect, useState } from 'preact/hooks';
import { go } from '../router';
import { Store, useStore } from '../store';
import { Dialog } from './dialog';
import { mayOpen, PAGES } from './pages';

export const isShortcutHelpOpen = new Store(false);

export const COMMAND_KEY = /Mac|iPhone|iPad/.test(navigator.userAgent) ? '⌘' : 'Ctrl';

const KEYS: [string, string][] = [
  [`${COMMAND_KEY} K`, 'Open the command menu'],
  ['j  k', 'Move to the next or previous row'],
  ['Enter', 'Open the row'],
  ['x', 'Select the row'],
  ['a  r', 'Approve or reject'],
  ['[  ]', 'Show the previous or next event of a call'],
  ['/', 'Search'],
  ['?', 'Show keyboard shortcuts'],
];

const pageKeys = () =>
  PAGES.filter((page) => page.shortcut && mayOpen(page)).map(({ shortcut, name }): [string, string] => [
    `g ${shortcut}`,
    `Go to ${name}`,
  ]);

const isTyping = (target: EventTarget | null) =>
  target instanceof HTMLElement &&
  (target.isContentEditable ||
    target instanceof HTMLTextAreaElement ||
    target instanceof HTMLSelectElement ||
    (target instanceof HTMLInputElement && !['checkbox', 'range'].includes(target.type)));

/** The row that has the focus, or else the one whose details are displayed beside its list. */
const currentRow = () =>
  document.activeElement?.closest<HTMLElement>('[data-row]') ??
  document.querySelector<HTMLElement>('[data-row]:has(> [aria-current])');

/** A row with `data-row="preview"` displays its details as soon as it is reached. */
const hasPreview = (row: HTMLElement | null | undefined) => row?.dataset.row === 'preview';

/** Moves the focus through elements that are marked as rows. */
function move(by: number) {
  const rows = [...document.querySelectorAll<HTMLElement>('[data-row]')];
  const current = currentRow();
  const at = current ? rows.indexOf(current) : -1;
  const row = rows[at < 0 ? 0 : Math.min(rows.length - 1, Math.max(0, at + by))];
  const target = row?.matches('a, [tabindex]') ? row : row?.querySelector<HTMLElement>('a, [tabindex]');
  target?.focus();
  if (hasPreview(row) && row !== current) target?.click();
  row?.scrollIntoView({ block: 'nearest' });
}

/** Clicks the element of the current row, or of its details, that is bound to a key. */
function press(key: string): boolean {
  const row = currentRow();
  const selector = `[data-key="${key}"]`;
  const part =
    (row ?? document).querySelector<HTMLElement>(selector) ??
    (hasPreview(row) ? document.querySelector<HTMLElement>(`${selector}:not([data-row] *)`) : null);
  part?.click();
  return part !== null;
}

const TYPING_PAUSE_MS = 2000;

/**
 * Returns a test for keys that are meant as text. A field can disappear in the middle of a sentence, when another
 * approver decides the request. The rest of that sentence must not open and approve another request.
 */
function trackTyping(): (event: KeyboardEvent) => boolean {
  let typedAt = Number.NEGATIVE_INFINITY;
  return (event) => {
    const hasLostField = event.target === document.body && event.timeStamp - typedAt < TYPING_PAUSE_MS;
    const isText = isTyping(event.target) || hasLostField;
    typedAt = isText && !['Enter', 'Escape'].includes(event.key) ? event.timeStamp : Number.NEGATIVE_INFINITY;
    return isText;
  };
}

const NAME = 'control-plane-keys';

export function Shortcuts() {
  // Shortcuts can be disabled, for users who rely on speech input or press keys accidentally.
  const [isOn, setOn] = useState(localStorage.getItem(NAME) !== 'off');
  const isOpen = useStore(isShortcutHelpOpen);
  const close = () => isShortcutHelpOpen.set(false);
  useEffect(() => {
    if (!isOn) return;
    let hasGoPrefix = false;
    const isText = trackTyping();
    const onKeyDown = (event: KeyboardEvent) => {
      if (event.ctrlKey || event.metaKey || event.altKey || isText(event)) return;
      if (document.querySelector('dialog[open]')) return;
      const { key } = event;
      const route = hasGoPrefix ? PAGES.find(({ shortcut }) => shortcut === key)?.path : undefined;
      hasGoPrefix = key === 'g';
      if (route) go(route);
      else if (key === '?') isShortcutHelpOpen.set(true);
      else if (key === 'j') move(1);
      else if (key === 'k') move(-1);
      else if (key === '/') document.querySelector<HTMLElement>('input[type=search]')?.focus();
      else if (!/^[\][xarw]$/.test(key) || !press(key)) return;
      event.preventDefault();
    };
    document.addEventListener('keydown', onKeyDown);
    return () => document.removeEventListener('keydown', onKeyDown);
  }, [isOn]);
  const change = () => {
    localStorage.setItem(NAME, isOn ? 'off' : 'on');
    setOn(!isOn);
  };
  if (!isOpen) return null;
  return (
    <Dialog title="Keyboard shortcuts" close={close}>
      <dl class="keys">
        {[...KEYS, ...pageKeys()].map(([key, description]) => (
          <div key={key}>
            <dt>
              {key.split(/\s+/).map((one) => (
                <kbd key={one}>{one}</kbd>
              ))}
            </dt>
            <dd>{description}</dd>
          </div>
        ))}
      </dl>
      <label class="check">
        <input type="checkbox" checked={isOn} onChange={change} />
        Enable keyboard shortcuts
      </label>
      <div class="actions">
        <button type="button" onClick={close}>
          Close
        </button>
      </div>
    </Dialog>
  );
}

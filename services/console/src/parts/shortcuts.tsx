import { useEffect, useState } from 'preact/hooks';
import { go } from '../router';
import { Dialog } from './dialog';

const ROUTES: Record<string, string> = {
  e: '/executions',
  a: '/approvals',
  o: '/overview',
  s: '/skills',
  p: '/policies',
  i: '/incidents',
  c: '/schedules',
  l: '/log',
  h: '/health',
};

const KEYS: [string, string][] = [
  ['j  k', 'Move to the next or previous row'],
  ['Enter', 'Open the row'],
  ['x', 'Select the row'],
  ['w', 'Show status details'],
  ['a  r', 'Approve or reject (approvals page)'],
  ['[  ]', 'Previous or next event (execution page)'],
  ['/', 'Search'],
  ['g e', 'Go to executions'],
  ['g a', 'Go to approvals'],
  ['g o', 'Go to the overview'],
  ['g s', 'Go to skills'],
  ['g p', 'Go to policies'],
  ['g i', 'Go to incidents'],
  ['g c', 'Go to schedules'],
  ['g l', 'Go to the log'],
  ['g h', 'Go to health'],
  ['?', 'Show keyboard shortcuts'],
];

const isTyping = (target: EventTarget | null) =>
  target instanceof HTMLElement &&
  (target.isContentEditable ||
    target instanceof HTMLTextAreaElement ||
    target instanceof HTMLSelectElement ||
    (target instanceof HTMLInputElement && !['checkbox', 'range'].includes(target.type)));

/** Moves the focus through elements that are marked as rows. */
function move(by: number) {
  const rows = [...document.querySelectorAll<HTMLElement>('[data-row]')];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  const row = rows[at < 0 ? 0 : Math.min(rows.length - 1, Math.max(0, at + by))];
  const target = row?.matches('a, [tabindex]') ? row : row?.querySelector<HTMLElement>('a, [tabindex]');
  target?.focus();
  row?.scrollIntoView({ block: 'nearest' });
}

/** Clicks the element of the focused row that is bound to a key. */
function press(key: string): boolean {
  const row = document.activeElement?.closest('[data-row]');
  const part = (row ?? document).querySelector<HTMLElement>(`[data-key="${key}"]`);
  part?.click();
  return part !== null;
}

const NAME = 'control-plane-keys';

export function Shortcuts() {
  // Shortcuts can be disabled, for users who rely on speech input or press keys accidentally.
  const [isOn, setOn] = useState(localStorage.getItem(NAME) !== 'off');
  const [isOpen, open] = useState(false);
  useEffect(() => {
    if (!isOn) return;
    let hasGoPrefix = false;
    const onKeyDown = (event: KeyboardEvent) => {
      if (event.ctrlKey || event.metaKey || event.altKey || isTyping(event.target)) return;
      if (document.querySelector('dialog[open]')) return;
      const { key } = event;
      const route = hasGoPrefix ? ROUTES[key] : undefined;
      hasGoPrefix = key === 'g';
      if (route) go(route);
      else if (key === '?') open(true);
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
  return (
    <>
      <button type="button" class="plain keys-button" onClick={() => open(true)} title="Keyboard shortcuts">
        <kbd>?</kbd>
        <span class="visually-hidden"> Keyboard shortcuts</span>
      </button>
      {isOpen && (
        <Dialog title="Keyboard shortcuts" close={() => open(false)}>
          <dl class="keys">
            {KEYS.map(([key, description]) => (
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
            <button type="button" onClick={() => open(false)}>
              Close
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}

import { useEffect, useState } from 'preact/hooks';
import { go } from '../router';
import { Dialog } from './dialog';

const PLACES: Record<string, string> = {
  e: '/executions',
  a: '/approvals',
  s: '/skills',
  p: '/policies',
  i: '/incidents',
  c: '/schedules',
  l: '/log',
  h: '/health',
};

const KEYS: [string, string][] = [
  ['j  k', 'the next or the previous row'],
  ['Enter', 'open it'],
  ['x', 'select it'],
  ['w', 'see what it waits for'],
  ['a  r', 'approve or reject it, on the approvals page'],
  ['[  ]', 'the event before or after, on the page of an execution'],
  ['/', 'search'],
  ['g e', 'executions'],
  ['g a', 'approvals'],
  ['g s', 'skills'],
  ['g p', 'policies'],
  ['g i', 'incidents'],
  ['g c', 'schedules'],
  ['g l', 'the log'],
  ['g h', 'health'],
  ['?', 'this list'],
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

/** Clicks the part of the focused row that a key stands for. */
function press(key: string): boolean {
  const row = document.activeElement?.closest('[data-row]');
  const part = (row ?? document).querySelector<HTMLElement>(`[data-key="${key}"]`);
  part?.click();
  return part !== null;
}

const NAME = 'control-plane-keys';

export function Keys() {
  // People who speak to the computer, or hit keys by chance, can switch them off.
  const [isOn, setOn] = useState(localStorage.getItem(NAME) !== 'off');
  const [isOpen, open] = useState(false);
  useEffect(() => {
    if (!isOn) return;
    let isGoing = false;
    const take = (event: KeyboardEvent) => {
      if (event.ctrlKey || event.metaKey || event.altKey || isTyping(event.target)) return;
      if (document.querySelector('dialog[open]')) return;
      const { key } = event;
      const place = isGoing ? PLACES[key] : undefined;
      isGoing = key === 'g';
      if (place) go(place);
      else if (key === '?') open(true);
      else if (key === 'j') move(1);
      else if (key === 'k') move(-1);
      else if (key === '/') document.querySelector<HTMLElement>('input[type=search]')?.focus();
      else if (!/^[\][xarw]$/.test(key) || !press(key)) return;
      event.preventDefault();
    };
    document.addEventListener('keydown', take);
    return () => document.removeEventListener('keydown', take);
  }, [isOn]);
  const change = () => {
    localStorage.setItem(NAME, isOn ? 'off' : 'on');
    setOn(!isOn);
  };
  return (
    <>
      <button type="button" class="plain keys-button" onClick={() => open(true)} title="Keys">
        <kbd>?</kbd>
        <span class="unseen-text"> Keys</span>
      </button>
      {isOpen && (
        <Dialog title="Keys" close={() => open(false)}>
          <dl class="keys">
            {KEYS.map(([key, words]) => (
              <div key={key}>
                <dt>
                  {key.split(/\s+/).map((one) => (
                    <kbd key={one}>{one}</kbd>
                  ))}
                </dt>
                <dd>{words}</dd>
              </div>
            ))}
          </dl>
          <label class="check">
            <input type="checkbox" checked={isOn} onChange={change} />
            Use these keys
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

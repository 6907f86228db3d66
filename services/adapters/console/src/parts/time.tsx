import { useEffect, useState } from 'preact/hooks';
import { clockSkew } from '../api/client';
import { age, formatTimestamp, localTime, zoneName } from '../model/time';
import { Store, useStore } from '../store';

/** Ticks once per second. `serverNow` adjusts the time to the server clock. */
const ticks = new Store(Date.now());
setInterval(() => {
  if (document.visibilityState === 'visible') ticks.set(Date.now());
}, 1000);

export const serverNow = () => Date.now() + clockSkew.value;

export function useNow(): number {
  useStore(ticks);
  return serverNow();
}

/** Re-renders only when the text changes. A page can contain thousands of these. */
export function useTickingText(getText: () => string): string {
  const [, rerender] = useState('');
  const text = getText();
  useEffect(() => ticks.subscribe(() => rerender(getText())), [getText]);
  return text;
}

export function Age({ at }: { at: number | string }) {
  const from = typeof at === 'string' ? Date.parse(at) : at;
  const text = useTickingText(() => age(serverNow() - from));
  return (
    <time dateTime={new Date(from).toISOString()} title={formatTimestamp(from)}>
      {text}
    </time>
  );
}

export function Timestamp({ at }: { at: number | string }) {
  const from = typeof at === 'string' ? Date.parse(at) : at;
  return (
    <time dateTime={new Date(from).toISOString()} title={formatTimestamp(from)}>
      {localTime(from, serverNow())} <span class="time-zone">{zoneName(from)}</span>
    </time>
  );
}

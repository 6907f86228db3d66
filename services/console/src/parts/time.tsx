import { useEffect, useState } from 'preact/hooks';
import { clockSkew } from '../api/client';
import { age, clock, instant } from '../model/time';
import { Store, useStore } from '../store';

/** The present by the clock of the server, once a second. */
const ticks = new Store(Date.now());
setInterval(() => {
  if (document.visibilityState === 'visible') ticks.set(Date.now());
}, 1000);

export const present = () => Date.now() + clockSkew.value;

export function useNow(): number {
  useStore(ticks);
  return present();
}

/** Draws again only when the text changes. Thousands of these are on a page. */
export function useTold(tell: () => string): string {
  const [, draw] = useState('');
  const text = tell();
  useEffect(() => ticks.subscribe(() => draw(tell())), [tell]);
  return text;
}

export function Age({ at }: { at: number | string }) {
  const from = typeof at === 'string' ? Date.parse(at) : at;
  const text = useTold(() => age(present() - from));
  return (
    <time dateTime={new Date(from).toISOString()} title={instant(from)}>
      {text}
    </time>
  );
}

export function When({ at }: { at: number | string }) {
  const from = typeof at === 'string' ? Date.parse(at) : at;
  return (
    <time dateTime={new Date(from).toISOString()} title={instant(from)}>
      {clock(from, present())}
    </time>
  );
}

import { useEffect, useState } from 'preact/hooks';

/** A value that several parts of the console show. */
export class Store<T> {
  private readonly readers = new Set<() => void>();

  constructor(private held: T) {}

  get value(): T {
    return this.held;
  }

  set(value: T) {
    if (Object.is(value, this.held)) return;
    this.held = value;
    for (const reader of [...this.readers]) reader();
  }

  subscribe(reader: () => void): () => void {
    this.readers.add(reader);
    return () => this.readers.delete(reader);
  }
}

/** Draws a component again whenever what it picks from the store changes. */
export function useStore<T, Part = T>(
  store: Store<T>,
  pick: (value: T) => Part = (value) => value as never,
): Part {
  const [, draw] = useState(0);
  const part = pick(store.value);
  useEffect(() => {
    let shown = part;
    const compare = () => {
      const next = pick(store.value);
      if (Object.is(next, shown)) return;
      shown = next;
      draw((count) => count + 1);
    };
    // The store may have changed between the drawing and this effect.
    compare();
    return store.subscribe(compare);
  }, [store]);
  return part;
}

import { useEffect, useState } from 'preact/hooks';

/** An observable value that several components share. */
export class Store<T> {
  private readonly listeners = new Set<() => void>();

  constructor(private current: T) {}

  get value(): T {
    return this.current;
  }

  set(value: T) {
    if (Object.is(value, this.current)) return;
    this.current = value;
    for (const listener of [...this.listeners]) listener();
  }

  subscribe(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }
}

/** Re-renders a component whenever the value that it selects from the store changes. */
export function useStore<T, Part = T>(
  store: Store<T>,
  select: (value: T) => Part = (value) => value as never,
): Part {
  const [, rerender] = useState(0);
  const part = select(store.value);
  useEffect(() => {
    let shown = part;
    const compare = () => {
      const next = select(store.value);
      if (Object.is(next, shown)) return;
      shown = next;
      rerender((count) => count + 1);
    };
    // The store may have changed between the render and this effect.
    compare();
    return store.subscribe(compare);
  }, [store]);
  return part;
}

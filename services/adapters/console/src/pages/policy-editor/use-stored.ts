import { useEffect, useState } from 'preact/hooks';
import { me } from '../../api/client';

function read<T>(key: string): T | undefined {
  try {
    return JSON.parse(localStorage.getItem(key) ?? '');
  } catch {
    return undefined;
  }
}

/** State that the browser stores for this user and workspace. Tabs share it, so they do not overwrite each other. */
export function useStored<T>(name: string) {
  const key = `control-plane-${name} ${me.value?.workspace} ${me.value?.id}`;
  const [value, setValue] = useState(() => read<T>(key));
  const [isSaved, setSaved] = useState(true);
  useEffect(() => {
    const follow = (event: StorageEvent) => event.key === key && setValue(read<T>(key));
    window.addEventListener('storage', follow);
    return () => window.removeEventListener('storage', follow);
  }, [key]);
  const set = (next: T | undefined) => {
    setValue(next);
    try {
      if (next === undefined) localStorage.removeItem(key);
      else localStorage.setItem(key, JSON.stringify(next));
      setSaved(true);
    } catch {
      setSaved(false);
    }
  };
  /** Tests the stored value, which another tab may have changed since this render. */
  const clearIf = (test: (latest: T) => boolean) => {
    const latest = read<T>(key);
    if (latest !== undefined && test(latest)) set(undefined);
  };
  return { value, set, clearIf, isSaved };
}

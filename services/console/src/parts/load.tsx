import type { ComponentChildren } from 'preact';
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { Problem, wordsOf } from '../api/client';

export interface Loaded<T> {
  value: T | undefined;
  error: unknown;
  isLoading: boolean;
  reload: () => void;
}

const RETRY_MS = 2000;

/** Loads something, and again when `key` changes. What was there stays until the new answer comes. */
export function useLoad<T>(key: string, load: (signal: AbortSignal) => Promise<T>): Loaded<T> {
  const [state, setState] = useState<{ key: string; value?: T; error?: unknown; isLoading: boolean }>({
    key,
    isLoading: true,
  });
  const [round, setRound] = useState(0);
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    const control = new AbortController();
    // While nobody answers, the page goes on to say so.
    setState((before) => ({ ...before, isLoading: !isUnanswered(before.error) }));
    latest.current(control.signal).then(
      (value) => !control.signal.aborted && setState({ key, value, isLoading: false }),
      (error) =>
        !control.signal.aborted && setState((before) => ({ ...before, key, error, isLoading: false })),
    );
    return () => control.abort();
  }, [key, round]);
  const reload = useCallback(() => setRound((count) => count + 1), []);
  // A request that nobody answered is sent again, until somebody answers.
  const isGone = !state.isLoading && isUnanswered(state.error);
  useEffect(() => {
    if (!isGone) return;
    const timer = setTimeout(reload, RETRY_MS);
    return () => clearTimeout(timer);
  }, [isGone, state.error, reload]);
  return { value: state.value, error: state.error, isLoading: state.isLoading, reload };
}

/** Runs something soon, and at most once in each period, however often it is asked for. */
export function useThrottled(run: () => void, period: number): () => void {
  const latest = useRef(run);
  latest.current = run;
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const last = useRef(0);
  useEffect(() => () => clearTimeout(timer.current), []);
  return useCallback(() => {
    if (timer.current !== undefined) return;
    const wait = Math.max(30, last.current + period - Date.now());
    timer.current = setTimeout(() => {
      timer.current = undefined;
      last.current = Date.now();
      latest.current();
    }, wait);
  }, [period]);
}

/** Whether nobody has answered. Such requests are sent again by themselves. */
const isUnanswered = (error: unknown) => error instanceof Problem && [0, 502, 503].includes(error.status);

export function Trouble({ error, retry }: { error: unknown; retry?: () => void }) {
  const isForbidden = error instanceof Problem && error.status === 403;
  if (isUnanswered(error)) {
    return (
      <Empty title="The control plane does not answer">
        It is asked again every few seconds. This page goes on by itself.
      </Empty>
    );
  }
  return (
    <div class="trouble" role="alert">
      <strong>{isForbidden ? 'You may not see this' : 'This could not be loaded'}</strong>
      <p>{wordsOf(error)}</p>
      {retry && !isForbidden && (
        <button type="button" onClick={retry}>
          Try again
        </button>
      )}
    </div>
  );
}

export function Empty({ title, children }: { title: string; children?: ComponentChildren }) {
  return (
    <div class="empty">
      <svg width="72" height="40" viewBox="0 0 72 40" aria-hidden="true">
        <path d="M0 20h72M22 20c8 0 6 12 14 12h36" />
        <circle cx="22" cy="20" r="5" />
        <circle cx="52" cy="20" r="5" />
      </svg>
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  );
}

/** Rows that stand in for a list while it is loading. */
export function Waiting({ rows = 6 }: { rows?: number }) {
  return (
    <div class="waiting" role="status" aria-label="Loading">
      {Array.from({ length: rows }, (_, row) => (
        <i key={row} />
      ))}
    </div>
  );
}

import type { ComponentChildren } from 'preact';
import { useCallback, useEffect, useRef, useState } from 'preact/hooks';
import { ApiError, errorMessage } from '../api/client';
import { ICONS, Icon } from './icon';

export interface Loaded<T> {
  value: T | undefined;
  error: unknown;
  isLoading: boolean;
  reload: () => void;
}

const RETRY_MS = 2000;

/** Loads data, and reloads it when `key` changes. The previous value remains until the response arrives. */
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
    // Keep displaying the error while the server is unreachable.
    setState((before) => ({ ...before, isLoading: !isUnreachable(before.error) }));
    latest.current(control.signal).then(
      (value) => !control.signal.aborted && setState({ key, value, isLoading: false }),
      (error) =>
        !control.signal.aborted && setState((before) => ({ ...before, key, error, isLoading: false })),
    );
    return () => control.abort();
  }, [key, round]);
  const reload = useCallback(() => setRound((count) => count + 1), []);
  // Retry until the server responds.
  const shouldRetry = !state.isLoading && isUnreachable(state.error);
  useEffect(() => {
    if (!shouldRetry) return;
    const timer = setTimeout(reload, RETRY_MS);
    return () => clearTimeout(timer);
  }, [shouldRetry, state.error, reload]);
  return { value: state.value, error: state.error, isLoading: state.isLoading, reload };
}

/** Returns a function that schedules `run`, at most once per period. */
export function useThrottled(run: () => void, period: number): () => void {
  const latest = useRef({ run, period });
  latest.current = { run, period };
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const last = useRef(0);
  useEffect(() => () => clearTimeout(timer.current), []);
  return useCallback(() => {
    if (timer.current !== undefined) return;
    const wait = Math.max(30, last.current + latest.current.period - Date.now());
    timer.current = setTimeout(() => {
      timer.current = undefined;
      last.current = Date.now();
      latest.current.run();
    }, wait);
  }, []);
}

/** Whether the server was unreachable. Such requests are retried automatically. */
const isUnreachable = (error: unknown) => error instanceof ApiError && [0, 502, 503].includes(error.status);

export function ErrorState({ error, retry }: { error: unknown; retry?: () => void }) {
  const isForbidden = error instanceof ApiError && error.status === 403;
  if (error instanceof ApiError && error.code === 'ERASED') {
    return (
      <EmptyState title="This data has been erased" icon={ICONS.lock}>
        Its content was removed permanently, on request or after the retention period.
      </EmptyState>
    );
  }
  if (isUnreachable(error)) {
    return (
      <EmptyState title="The control plane is unreachable" icon={ICONS.warning}>
        Retrying every few seconds. This page will update automatically.
      </EmptyState>
    );
  }
  return (
    <div class="error-state" role="alert">
      <Icon path={isForbidden ? ICONS.lock : ICONS.warning} />
      <strong>
        {isForbidden ? 'You do not have permission to view this' : 'Could not load this content'}
      </strong>
      <p>{errorMessage(error)}</p>
      {retry && !isForbidden && (
        <button type="button" onClick={retry}>
          Retry
        </button>
      )}
    </div>
  );
}

interface EmptyProps {
  title: string;
  /** The path of an `Icon`. The default is an empty tray. */
  icon?: string;
  /** The next step, as a button or a link. */
  action?: ComponentChildren;
  children?: ComponentChildren;
}

export function EmptyState({ title, icon = ICONS.tray, action, children }: EmptyProps) {
  return (
    <div class="empty">
      <Icon path={icon} size={48} />
      <strong>{title}</strong>
      {children && <p>{children}</p>}
      {action && <div class="page-actions">{action}</div>}
    </div>
  );
}

/** Placeholder rows for a list that is loading. */
export function Skeleton({ rows = 6 }: { rows?: number }) {
  return (
    <div class="waiting" role="status" aria-label="Loading">
      {Array.from({ length: rows }, (_, row) => (
        <i key={row} />
      ))}
    </div>
  );
}

import { useRef, useState } from 'preact/hooks';
import { errorMessage } from '../api/client';

/** Runs the action of a form or button, never twice at once, and keeps its error for display. */
export function useSubmit(action: () => Promise<unknown>) {
  const [state, setState] = useState<{ isBusy: boolean; error?: unknown }>({ isBusy: false });
  // A double click arrives before the next render.
  const isRunning = useRef(false);
  const submit = async (event?: Event) => {
    event?.preventDefault();
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true });
    try {
      await action();
      setState({ isBusy: false });
    } catch (error) {
      setState({ isBusy: false, error });
    }
    isRunning.current = false;
  };
  return { ...state, submit, failure: state.error === undefined ? '' : errorMessage(state.error) };
}

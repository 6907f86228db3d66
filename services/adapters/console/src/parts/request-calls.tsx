/** The other calls of an approval's request, which the list of approvals does not describe. */
import { type ComponentChildren, createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { get } from '../api/client';
import type { RequestCalls } from '../model/approval';
import { useLoad } from './load';

const Context = createContext<RequestCalls>(undefined);

/** The calls are unknown while they load, and if that fails. Texts must be true without them. */
export const useRequestCalls = () => useContext(Context);

interface Props {
  executionId: string;
  /** False where many requests are displayed at once. */
  isEnabled: boolean;
  children: ComponentChildren;
}

export function WithRequestCalls({ executionId, isEnabled, children }: Props) {
  const { value } = useLoad(`${executionId} ${isEnabled}`, async (signal) =>
    isEnabled
      ? get<'execution.get'>(`/v1/executions/${executionId}`, { includeSummaries: true }, signal)
      : undefined,
  );
  const calls = value?.execution.executionId === executionId ? value.calls : undefined;
  return <Context.Provider value={calls}>{children}</Context.Provider>;
}

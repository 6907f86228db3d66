/** The state of an import: the receiver, the file, the user's choices and the server's preview. */
import { useMemo, useState } from 'preact/hooks';
import { listActions, listPlaybooks } from '../../api/catalog';
import { type Input, invoke } from '../../api/invoke';
import { stringifyJson } from '../../api/json';
import type { Output } from '../../api/types';
import { syntaxProblems } from '../../model/form-values';
import { listParameters, withoutParameter } from '../../model/playbook-lists';
import { useSchemaForm } from '../../parts/form/schema-form';
import { useLoad } from '../../parts/load';
import { useLocation } from '../../router';

export type Preview = Output<'batch.preview'>;
export type Settings = Omit<Input<'batch.preview'>, 'file' | 'tool' | 'playbook' | 'params'>;
export type Import = ReturnType<typeof useImport>;

export interface ChosenFile {
  id: string;
  name: string;
  base64: string;
}

/** Typing changes the request with every key, and each request uploads the file. */
const DEBOUNCE_MS = 250;

export function useImport() {
  const query = useLocation().searchParams;
  const catalog = useLoad('catalog', async () => {
    const [actions, playbooks] = await Promise.all([listActions(), listPlaybooks()]);
    return {
      tools: actions.filter((one) => !one.runsInCaller && !one.skillKey.startsWith('core.')),
      playbooks: playbooks.filter((one) => listParameters(one.params).length > 0),
    };
  });
  const tool = catalog.value?.tools.find((one) => one.uses === query.get('tool'));
  const playbook = tool
    ? undefined
    : catalog.value?.playbooks.find((one) => one.name === query.get('playbook'));
  const receiver = tool ? { tool: tool.uses } : playbook && { playbook: playbook.name };
  const [file, setFile] = useState<ChosenFile>();

  // The choices for one file would misread another, but still apply to a corrected copy with the same name.
  const scope = stringifyJson([receiver ?? null, file?.name ?? null]);
  const [choices, setChoices] = useState<{ scope: string; settings: Settings }>();
  const settings = choices?.scope === scope ? choices.settings : {};

  const lists = listParameters(playbook?.params);
  const list = settings.list ?? (lists.length === 1 ? lists[0] : undefined);
  const otherParams = useMemo(() => withoutParameter(playbook?.params, list), [playbook, list]);
  const form = useSchemaForm(otherParams, undefined, `${playbook?.name} ${list}`);
  const params = otherParams && syntaxProblems(form.value).length === 0 ? form.value : undefined;

  const request = { ...receiver, ...settings, params };
  const revision = stringifyJson([file?.id ?? null, request]);
  // Consent to skip bad rows covers only the rows that were displayed.
  const [skippedAt, setSkippedAt] = useState<string>();
  const loaded = useLoad(revision, async (signal) => {
    if (!file || !receiver) return undefined;
    await new Promise((resolve) => setTimeout(resolve, DEBOUNCE_MS));
    signal.throwIfAborted();
    const input = { ...request, file: file.base64, skipBadRows: true };
    return { scope, revision, preview: await invoke('batch.preview', input, signal) };
  });
  const preview = loaded.value?.scope === scope ? loaded.value.preview : undefined;
  const error = loaded.isLoading ? undefined : loaded.error;
  const isCurrent = loaded.value?.revision === revision;
  const skipsBadRows = skippedAt === revision;
  const isSettled = isCurrent && (skipsBadRows || preview?.badRows.length === 0);

  return {
    catalog,
    tool,
    playbook,
    file,
    setFile,
    settings,
    update: (changes: { [Name in keyof Settings]?: Settings[Name] | undefined }) =>
      setChoices({ scope, settings: { ...settings, ...changes } as Settings }),
    paramsForm: otherParams && form,
    preview,
    error,
    reload: loaded.reload,
    isUpdating: !!file && !!receiver && !isCurrent && !error,
    skipsBadRows,
    setSkipsBadRows: (skips: boolean) => setSkippedAt(skips ? revision : undefined),
    /** The fields of the request, if the displayed preview is current and nothing blocks it. */
    submission: isSettled ? preview?.submission : undefined,
  };
}

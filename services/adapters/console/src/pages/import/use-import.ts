/** The state of an import: the receiver, the file, the user's choices and the server's preview. */

import { useMemo, useState } from 'preact/hooks';
import { listActions, listPlaybooks } from '../../api/catalog';
import { type Input, invoke } from '../../api/invoke';
import { stringifyJson } from '../../api/json';
import type { Output } from '../../api/types';
import { type Column, carryMapping } from '../../model/column-mapping';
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

interface Choices {
  /** The tool or playbook. */
  target: string;
  file: ChosenFile | undefined;
  columns: Column[];
  settings: Settings;
}

/** Options such as the unit would misread another file, but still apply to a corrected copy with the same name. */
function settingsFor(choices: Choices, file: ChosenFile, columns: Column[] | undefined): Settings {
  if (choices.file?.id === file.id) return choices.settings;
  const { columns: _columns, values: _values, ...options } = choices.settings;
  return {
    ...(choices.file?.name === file.name && options),
    ...(columns && carryMapping(choices.settings, choices.columns, columns)),
  };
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

  const target = stringifyJson(receiver ?? null);
  const scope = `${target} ${file?.id}`;
  const [choices, setChoices] = useState<Choices>();
  const [layout, setLayout] = useState<{ scope: string; columns: Column[] }>();
  const columns = layout?.scope === scope ? layout.columns : undefined;
  // The next file inherits the mapping as it is displayed, with the current headings.
  const replaceFile = (next: ChosenFile | undefined) => {
    if (columns) setChoices({ target, file, columns, settings });
    setFile(next);
  };
  const settings: Settings = choices?.target === target && file ? settingsFor(choices, file, columns) : {};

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
    const preview = await invoke('batch.preview', input, signal);
    signal.throwIfAborted();
    setLayout({ scope, columns: preview.columns });
    return { scope, revision, preview };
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
    setFile: replaceFile,
    settings,
    update: (changes: { [Name in keyof Settings]?: Settings[Name] | undefined }) =>
      setChoices({ target, file, columns: columns ?? [], settings: { ...settings, ...changes } as Settings }),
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

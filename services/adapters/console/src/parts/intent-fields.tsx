/** The fields that describe an intent, for a new execution or a schedule. */
import { useState } from 'preact/hooks';
import { listActions, listPlaybooks } from '../api/catalog';
import { may } from '../api/client';
import { type Json, type JsonObject, stringifyJson } from '../api/json';
import type { ActionSummary } from '../api/types';
import { asLiteral, type Problem } from '../model/form-values';
import { setQuery, useLocation } from '../router';
import { SchemaForm, useSchemaForm } from './form/schema-form';
import { Segments } from './form/segments';
import { TextField } from './form/text-field';
import { ErrorState, useLoad } from './load';
import { UntrustedText } from './untrusted-text';

const SOURCES = { action: 'Tool', playbook: 'Playbook', draft: 'Draft', text: 'Text' };
type Source = keyof typeof SOURCES;

/** The form's label, and the path of its value in the compiler's findings. */
const FORMS: Record<Source, { label: string; prefix: string; hint: string }> = {
  action: { label: 'Inputs', prefix: '/steps/0/with', hint: 'Call one connected tool.' },
  playbook: {
    label: 'Parameters',
    prefix: '/metadata/params',
    hint: 'Run a saved sequence of calls.',
  },
  draft: { label: 'Draft', prefix: '', hint: 'Write the steps of the plan in JSON.' },
  text: {
    label: '',
    prefix: '',
    hint: 'A matching playbook or a connected planner turns your text into a plan.',
  },
};
const EXAMPLE_DRAFT: Json = { steps: [{ id: 'greet', uses: 'core.echo/echo', with: { message: 'Hello' } }] };

export type Intent = ReturnType<typeof useIntent>;

export function useIntent() {
  const uses = useLocation().searchParams.get('action') ?? '';
  const [settings, setSettings] = useState({
    source: (may('skill.read') ? 'action' : 'text') as Source,
    text: '',
    playbook: '',
    isAssisted: false,
  });
  const { source, text, playbook, isAssisted } = settings;
  const actions = useLoad('actions', async () => (await listActions()).filter((one) => !one.runsInCaller));
  const action = source === 'action' ? actions.value?.find((one) => one.uses === uses) : undefined;
  const playbooks = useLoad('playbooks', listPlaybooks).value ?? [];
  const chosen = source === 'playbook' ? playbooks.find(({ name }) => name === playbook.trim()) : undefined;
  const form = useSchemaForm(
    action?.input ?? chosen?.params,
    source === 'draft' ? EXAMPLE_DRAFT : undefined,
    action?.uses ?? `${source} ${chosen?.name}`,
    action?.moneyInputs,
  );
  const subject = source === 'playbook' ? playbook.trim() : action?.uses;
  const defaultText = subject ? `Run ${subject}` : '';
  return {
    ...settings,
    uses,
    playbooks,
    actions,
    action,
    form,
    defaultText,
    update: (changes: Partial<typeof settings>) => setSettings((before) => ({ ...before, ...changes })),
    /** Changes with every edit. */
    revision: stringifyJson([settings, uses, form.value]),
    report: (findings: Problem[]) => form.report(findings, FORMS[source].prefix),
    /** Returns the request's fields, or `undefined` if the form has problems. */
    read(): JsonObject | undefined {
      const common = { text: text.trim() || defaultText, ...(isAssisted ? { mode: 'assist' } : {}) };
      if (source === 'text') return common;
      const value = form.read();
      if (value === undefined) return undefined;
      if (source === 'draft') return { ...common, draft: value };
      if (source === 'playbook') return { ...common, metadata: { playbook: playbook.trim(), params: value } };
      return action && { ...common, draft: { steps: [{ id: 'run', uses, with: asLiteral(value) }] } };
    },
  };
}

export function IntentFields({ intent }: { intent: Intent }) {
  const { source, update, action } = intent;
  const needsText = source === 'text' || source === 'draft';
  return (
    <>
      <Segments label="Start from" options={SOURCES} value={source} change={(source) => update({ source })} />
      <p class="quiet">{FORMS[source].hint}</p>
      {source === 'action' && <ActionPicker {...intent} />}
      {source === 'playbook' && (
        <TextField
          label="Playbook name"
          value={intent.playbook}
          suggestions={intent.playbooks.map(({ name, description }) => ({ value: name, label: description }))}
          change={(playbook) => update({ playbook })}
          required
        />
      )}
      {(action || source === 'playbook' || source === 'draft') && (
        <SchemaForm form={intent.form} label={FORMS[source].label} />
      )}
      <label class="field">
        {source === 'text' ? 'Request' : `Description for approvers${needsText ? '' : ' (optional)'}`}
        <textarea
          class="prose"
          rows={source === 'text' ? 5 : 2}
          value={intent.text}
          required={needsText}
          placeholder={intent.defaultText}
          onInput={(event) => update({ text: event.currentTarget.value })}
        />
      </label>
      <label class="check">
        <input
          type="checkbox"
          checked={intent.isAssisted}
          onChange={() => update({ isAssisted: !intent.isAssisted })}
        />
        Require approval for every call
      </label>
    </>
  );
}

function ActionPicker({ actions, action, uses }: Intent) {
  const skills = new Map<string, ActionSummary[]>();
  for (const one of actions.value ?? []) skills.set(one.skillKey, [...(skills.get(one.skillKey) ?? []), one]);
  return (
    <>
      <label class="field">
        Tool to call
        <select
          required
          value={action?.uses ?? ''}
          onChange={(event) => setQuery({ action: event.currentTarget.value })}
        >
          <option value="">{actions.isLoading ? 'Loading…' : 'Select…'}</option>
          {[...skills].map(([key, list]) => (
            <optgroup key={key} label={key}>
              {list.map((one) => (
                <option key={one.uses} value={one.uses}>
                  {one.uses}
                </option>
              ))}
            </optgroup>
          ))}
        </select>
      </label>
      {actions.error !== undefined && <ErrorState error={actions.error} retry={actions.reload} />}
      {uses && actions.value && !action && (
        <p class="note" role="alert">
          The tool <UntrustedText text={uses} length={120} /> is not installed, is disabled, or runs only in
          its caller. Select another tool.
        </p>
      )}
      {action?.description && (
        <p class="quiet">
          <UntrustedText text={action.description} length={300} />
        </p>
      )}
      {action?.isServed === false && (
        <p class="notice">No worker is connected for this tool, so the call will wait for one.</p>
      )}
    </>
  );
}

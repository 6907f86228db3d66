/** Starts a batch from a CSV or XLSX file. The server reads the file, so the CLI gives the same result. */
import { useState } from 'preact/hooks';
import { ApiError, may } from '../api/client';
import { countOf } from '../model/count';
import { sentenceCase } from '../model/labels';
import { SchemaForm } from '../parts/form/schema-form';
import { TextField } from '../parts/form/text-field';
import { CannotSubmit, SubmitFailure, useIntentSubmit } from '../parts/intent-submit';
import { EmptyState, ErrorState, Skeleton } from '../parts/load';
import { PageHeader } from '../parts/page-header';
import { Line, UntrustedText } from '../parts/untrusted-text';
import { setQuery } from '../router';
import { Columns } from './import/columns';
import { FileDrop } from './import/file-drop';
import { FileOptions } from './import/file-options';
import { PreviewBody } from './import/preview';
import { type Import, useImport } from './import/use-import';
import '../styles/import.css';

export function ImportPage() {
  return (
    <>
      <PageHeader
        title="Import a spreadsheet"
        description="Start a batch from a list, such as payouts. Rules and approvals apply to every row."
      />
      {may('intent.submit') ? <Importer /> : <CannotSubmit />}
    </>
  );
}

function Importer() {
  const state = useImport();
  const { catalog, file, preview, paramsForm } = state;
  if (catalog.error) return <ErrorState error={catalog.error} retry={catalog.reload} />;
  if (!catalog.value) return <Skeleton rows={3} />;
  if (catalog.value.tools.length + catalog.value.playbooks.length === 0)
    return (
      <EmptyState title="No tool can receive the rows">
        An administrator must first connect a tool, such as a payment API.
      </EmptyState>
    );
  return (
    <div class="import">
      <section aria-label="File">
        <Receiver state={state} />
        {paramsForm && <SchemaForm form={paramsForm} label="Other parameters" />}
        <FileDrop file={file} change={state.setFile} />
        {preview && preview.fields.length > 0 && <Columns state={state} preview={preview} />}
        {file && <FileOptions state={state} />}
      </section>
      <section aria-label="Preview" aria-busy={state.isUpdating}>
        <Result state={state} />
      </section>
    </div>
  );
}

function Receiver({ state: { catalog, tool, playbook } }: { state: Import }) {
  const groups = [
    { kind: 'tool', label: 'Tools', names: catalog.value?.tools.map((one) => one.uses) ?? [] },
    { kind: 'playbook', label: 'Playbooks', names: catalog.value?.playbooks.map((one) => one.name) ?? [] },
  ];
  const description = tool?.description ?? playbook?.description;
  const change = (value: string) => {
    const [kind = 'tool', name = ''] = value.split(/:(.*)/);
    setQuery({ tool: null, playbook: null, [kind]: name });
  };
  return (
    <>
      <label class="field">
        Tool or playbook
        <select
          value={tool ? `tool:${tool.uses}` : playbook ? `playbook:${playbook.name}` : ''}
          onChange={(event) => change(event.currentTarget.value)}
        >
          <option value="">Select…</option>
          {groups
            .filter(({ names }) => names.length > 0)
            .map(({ kind, label, names }) => (
              <optgroup key={kind} label={label}>
                {names.map((name) => (
                  <option key={name} value={`${kind}:${name}`}>
                    {name}
                  </option>
                ))}
              </optgroup>
            ))}
        </select>
      </label>
      {description && (
        <p class="quiet">
          <UntrustedText text={description} length={300} />
        </p>
      )}
    </>
  );
}

function Result({ state }: { state: Import }) {
  const { file, preview, error, submission } = state;
  const [text, setText] = useState('');
  const defaultText = `Import ${file?.name}`;
  const request = useIntentSubmit(() => submission && { ...submission, text: text.trim() || defaultText });
  const cause = error instanceof ApiError ? error.findings[0]?.message : undefined;
  if (cause)
    return (
      <div class="import-problem" role="alert">
        <Line text={sentenceCase(cause)} />
      </div>
    );
  if (error) return <ErrorState error={error} retry={state.reload} />;
  if (!preview && state.isUpdating) return <Skeleton rows={3} />;
  if (!preview)
    return (
      <EmptyState title={file ? 'Select a tool or playbook' : 'Add a file to see its totals'}>
        You can check every column and bad row before anything is submitted.
      </EmptyState>
    );
  const badRows = preview.badRows.length;
  return (
    <>
      <h2>Preview</h2>
      <p class="visually-hidden" role="status">
        {preview.problems[0]?.message ??
          `${countOf(preview.rows, 'valid row')}, ${countOf(badRows, 'bad row')}`}
      </p>
      <PreviewBody state={state} preview={preview} />
      {preview.submission && (
        <div class="import-submit">
          {badRows > 0 && (
            <label class="check">
              <input
                type="checkbox"
                checked={state.skipsBadRows}
                disabled={state.isUpdating}
                onChange={(event) => state.setSkipsBadRows(event.currentTarget.checked)}
              />
              Skip {countOf(badRows, 'bad row')} and submit the rest
            </label>
          )}
          <TextField
            label="Description for approvers (optional)"
            value={text}
            placeholder={defaultText}
            change={setText}
          />
          <button
            type="button"
            class="main"
            disabled={!submission || request.isBusy}
            onClick={request.submit}
          >
            Submit {countOf(preview.rows, 'row')}
          </button>
        </div>
      )}
      <SubmitFailure error={request.error} failure={request.failure} />
    </>
  );
}

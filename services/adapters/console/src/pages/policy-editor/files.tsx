import type { ComponentChild } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { countOf } from '../../model/count';
import { InvalidField } from '../../model/form-input';
import {
  fileTab,
  isFile,
  type Problem,
  SETTINGS,
  TESTS,
  type Texts,
  tabName,
} from '../../model/policy-draft';
import { highlighted } from '../../parts/cedar';
import { FormDialog, TextField, type Values } from '../../parts/form-dialog';
import { StatusIcon } from '../../parts/status-icon';
import { Message } from '../../parts/untrusted-text';
import { UploadButton } from '../../parts/upload-button';
import type { Checked } from './requests';

interface Props {
  texts: Texts;
  modified: string[];
  /** Where each read-only file comes from, by tab. */
  owners: Record<string, string>;
  tab: string;
  setTab: (tab: string) => void;
  /** `undefined` deletes the file. */
  edit: (tab: string, text: string | undefined) => void;
  checked: Checked | undefined;
  isChecking: boolean;
}

export function Files({ texts, modified, owners, tab: requested, setTab, edit, checked, isChecking }: Props) {
  const [dialog, open] = useState<ComponentChild>(null);
  const [uploadFailure, setUploadFailure] = useState('');
  const [target, setTarget] = useState<{ line: number }>();
  const all = Object.keys(texts);
  const tabs = [...all.filter(isFile).sort(), ...all.filter((it) => !isFile(it))];
  const tab = tabs.includes(requested) ? requested : (tabs.find((it) => !owners[it]) ?? SETTINGS);
  const { problems = [], warnings = [] } = checked ?? {};
  const close = () => open(null);
  const show = (next: string, line?: number) => {
    setTab(next);
    setTarget(line ? { line } : undefined);
  };
  const add = async ({ text }: Values) => {
    const name = `${text('name').replace(/\.cedar$/, '')}.cedar`;
    if (!/^\w[\w.-]*$/.test(name))
      throw new InvalidField('name', 'Use letters, digits, hyphens and underscores.');
    if (fileTab(name) in texts) throw new InvalidField('name', `\`${name}\` already exists.`);
    edit(fileTab(name), '');
    show(fileTab(name), 1);
  };
  const promptAdd = () =>
    open(
      <FormDialog title="Add a policy file" confirm="Add file" action={add} close={close}>
        <TextField name="name" label="File name" hint="For example, refunds.cedar" isRequired />
      </FormDialog>,
    );
  const promptDelete = () =>
    open(
      <FormDialog
        title={`Delete ${tabName(tab)}?`}
        confirm="Delete file"
        action={async () => edit(tab, undefined)}
        close={close}
      >
        <p>
          The file is removed from your draft. The active policy is unchanged until you activate the draft.
        </p>
      </FormDialog>,
    );
  return (
    <section aria-label="Draft policy" class="bundle">
      <nav class="files" aria-label="Files">
        {tabs.map((it) => (
          <button
            key={it}
            type="button"
            class="plain"
            aria-current={it === tab ? 'true' : undefined}
            onClick={() => show(it)}
          >
            {tabName(it)}
            {problems.some((problem) => problem.tab === it) ? (
              <StatusIcon tone="failed" size={12} />
            ) : (
              modified.includes(it) && <i title="Modified" />
            )}
          </button>
        ))}
      </nav>
      {owners[tab] && (
        <p class="editor-bar quiet">
          <span>
            <Message text={`This file is read-only, because it comes from ${owners[tab]}.`} />
          </span>
        </p>
      )}
      <Source
        isReadOnly={tab in owners}
        key={tab}
        tab={tab}
        text={texts[tab] ?? ''}
        problems={problems.filter((it) => it.tab === tab)}
        target={target}
        onInput={(text) => edit(tab, text)}
      />
      <div class="editor-bar">
        <span class="state" role="status">
          <StatusIcon tone={isChecking ? 'idle' : problems.length > 0 ? 'failed' : 'done'} />
          {isChecking
            ? 'Checking…'
            : problems.length > 0
              ? countOf(problems.length, 'error')
              : 'The policy is valid'}
        </span>
        <div class="settings-controls">
          {tab === TESTS && (
            <UploadButton
              label="Replace from file…"
              accept=".yaml,.yml,.json"
              onText={(text) => edit(TESTS, text)}
              setFailure={setUploadFailure}
            />
          )}
          {isFile(tab) && !owners[tab] && (
            <button type="button" onClick={promptDelete}>
              Delete file…
            </button>
          )}
          <button type="button" onClick={promptAdd}>
            Add file…
          </button>
        </div>
      </div>
      {tab === TESTS && uploadFailure && (
        <p class="note" role="alert">
          {uploadFailure}
        </p>
      )}
      <ul id="policy-problems" class="editor-problems">
        {problems.map(({ tab: at, line, message }, index) => (
          <li key={index} class="note">
            {at && (
              <button type="button" class="plain" onClick={() => show(at, line ?? 1)}>
                {tabName(at)}
                {line && `, line ${line}`}
              </button>
            )}
            <Message text={message} />
          </li>
        ))}
        {warnings.map((warning) => (
          <li key={warning} class="note settings-info">
            <b>Warning:</b> <Message text={warning} />
          </li>
        ))}
      </ul>
      {dialog}
    </section>
  );
}

interface SourceProps {
  tab: string;
  text: string;
  isReadOnly: boolean;
  problems: Problem[];
  /** A new object moves the cursor to its line. */
  target: { line: number } | undefined;
  onInput: (text: string) => void;
}

/** A transparent text area over a highlighted copy of its text. */
function Source({ tab, text, isReadOnly, problems, target, onInput }: SourceProps) {
  const input = useRef<HTMLTextAreaElement>(null);
  const copy = useRef<HTMLDivElement>(null);
  const lines = text.split(/\r\n?|\n/);
  useEffect(() => {
    if (!target) return;
    const offset = lines.slice(0, target.line - 1).reduce((sum, line) => sum + line.length + 1, 0);
    input.current?.focus({ preventScroll: true });
    input.current?.setSelectionRange(offset, offset);
    copy.current?.children[target.line - 1]?.scrollIntoView({ block: 'center' });
  }, [target]);
  return (
    <div class="editor-frame">
      <div class="editor">
        <div ref={copy} aria-hidden="true">
          {lines.map((line, index) => {
            const problem = problems.find((it) => it.line === index + 1);
            return (
              <div
                key={index}
                class={problem ? 'editor-line editor-error' : 'editor-line'}
                data-line={index + 1}
              >
                {tab === TESTS ? line : highlighted(line)}
                {problem && <em>{problem.message.split('; ')[0]?.replaceAll('`', '')}</em>}
              </div>
            );
          })}
        </div>
        <textarea
          ref={input}
          aria-label={`Source of ${tabName(tab)}`}
          aria-invalid={problems.length > 0}
          aria-describedby="policy-problems"
          readOnly={isReadOnly}
          spellcheck={false}
          autocapitalize="off"
          value={text}
          onInput={(event) => onInput(event.currentTarget.value)}
        />
      </div>
    </div>
  );
}

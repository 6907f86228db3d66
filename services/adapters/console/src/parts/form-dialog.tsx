import { type ComponentChildren, createContext } from 'preact';
import { useContext, useEffect, useId, useRef, useState } from 'preact/hooks';
import { ApiError } from '../api/client';
import { InvalidField } from '../model/form-input';
import '../styles/settings.css';
import { Dialog, FormFooter } from './dialog';
import { Message } from './untrusted-text';
import { useSubmit } from './use-submit';

export interface Values {
  /** The trimmed value of a field. */
  text: (name: string) => string;
  /** The values of the selected checkboxes. */
  list: (name: string) => string[];
}

const FieldErrors = createContext<{ field: string; message: string }[]>([]);

function fieldErrors(error: unknown) {
  if (error instanceof InvalidField) return [error];
  const findings = error instanceof ApiError ? error.findings : [];
  return findings.map(({ path, message }) => ({ field: path.split('/')[1] ?? '', message }));
}

interface Props {
  title: string;
  /** The label of the submit button. */
  confirm: string;
  action: (values: Values) => Promise<unknown>;
  close: () => void;
  isDisabled?: boolean;
  children: ComponentChildren;
}

/** A form that closes when `action` succeeds. A field named after an API input displays that input's errors. */
export function FormDialog({ title, confirm, action, close, isDisabled = false, children }: Props) {
  const form = useRef<HTMLFormElement>(null);
  const { submit, isBusy, error, failure } = useSubmit(async () => {
    const data = new FormData(form.current ?? undefined);
    await action({
      text: (name) => String(data.get(name) ?? '').trim(),
      list: (name) => data.getAll(name).map(String),
    });
    if (form.current) close();
  });
  useEffect(() => form.current?.querySelector<HTMLElement>('[aria-invalid="true"]')?.focus(), [error]);
  const errors = fieldErrors(error);
  const isAtFields =
    errors.length > 0 && errors.every(({ field }) => form.current?.elements.namedItem(field));
  return (
    <Dialog title={title} close={close}>
      <form ref={form} class="settings-form" autocomplete="off" onSubmit={submit}>
        <FieldErrors.Provider value={errors}>{children}</FieldErrors.Provider>
        <FormFooter close={close} failure={isAtFields ? '' : failure} isDisabled={isBusy || isDisabled}>
          {confirm}
        </FormFooter>
      </form>
    </Dialog>
  );
}

interface FieldProps {
  name: string;
  label: string;
  hint?: string;
}

function useField({ name, hint }: FieldProps) {
  const id = useId();
  const error = useContext(FieldErrors).find(({ field }) => field === name);
  return {
    control: { id, name, 'aria-invalid': error !== undefined, 'aria-describedby': `${id}-notes` },
    notes: (
      <div id={`${id}-notes`} class="settings-hint">
        {hint && <small>{hint}</small>}
        {error && (
          <p role="alert">
            <Message text={error.message} />
          </p>
        )}
      </div>
    ),
  };
}

interface TextProps extends FieldProps {
  initial?: string;
  isRequired?: boolean;
  isMultiline?: boolean;
  isSecret?: boolean;
}

export function TextField(props: TextProps) {
  const { control, notes } = useField(props);
  const all = {
    ...control,
    defaultValue: props.initial ?? '',
    required: props.isRequired ?? false,
    spellcheck: false,
  };
  return (
    <div class="field">
      <label for={control.id}>{props.label}</label>
      {props.isMultiline ? (
        <textarea rows={3} {...all} />
      ) : (
        <input
          autocapitalize="off"
          {...(props.isSecret ? { type: 'password' } : { type: 'text' })}
          {...all}
        />
      )}
      {notes}
    </div>
  );
}

interface SelectProps extends FieldProps {
  /** Defaults to the first option. */
  initial?: string;
  options: [value: string, label: string][];
  onChange?: (value: string) => void;
}

export function SelectField(props: SelectProps) {
  const [selected, select] = useState(props.initial ?? props.options[0]?.[0]);
  const { control, notes } = useField(props);
  return (
    <div class="field">
      <label for={control.id}>{props.label}</label>
      <select
        {...control}
        value={selected}
        onChange={({ currentTarget: { value } }) => {
          select(value);
          props.onChange?.(value);
        }}
      >
        {props.options.map(([value, label]) => (
          <option key={value} value={value}>
            {label}
          </option>
        ))}
      </select>
      {notes}
    </div>
  );
}

interface CheckboxesProps extends FieldProps {
  options: [value: string, label: string, description?: string][];
  initial: string[];
}

export function Checkboxes(props: CheckboxesProps) {
  const { control, notes } = useField(props);
  return (
    <fieldset class="settings-options" tabIndex={-1} {...control}>
      <legend>{props.label}</legend>
      {props.options.map(([value, label, description]) => (
        <label key={value}>
          <input
            type="checkbox"
            name={props.name}
            value={value}
            defaultChecked={props.initial.includes(value)}
          />
          <span>
            {label} {description && <small>{description}</small>}
          </span>
        </label>
      ))}
      {notes}
    </fieldset>
  );
}

/** A checkbox that must be selected before the form can be submitted. */
export function Acknowledge({ children }: { children: ComponentChildren }) {
  return (
    <label class="check">
      <input type="checkbox" required />
      <span>{children}</span>
    </label>
  );
}

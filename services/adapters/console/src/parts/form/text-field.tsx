import type { ComponentChildren } from 'preact';
import { useEffect, useId } from 'preact/hooks';
import { Message } from '../untrusted-text';

interface Props {
  label: string;
  value: string;
  change: (value: string) => void;
  hint?: ComponentChildren;
  suggestions?: { value: string; label?: string | undefined }[];
  problem?: string | undefined;
  required?: boolean;
  maxLength?: number;
  placeholder?: string;
}

/** A labeled single-line input. */
export function TextField({ label, change, hint, problem, suggestions, ...attributes }: Props) {
  const id = useId();
  useEffect(() => {
    if (problem) document.getElementById(id)?.focus();
  }, [problem]);
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input
        id={id}
        maxLength={1000}
        autocomplete="off"
        list={suggestions && `${id}-list`}
        aria-describedby={hint ? `${id}-hint` : undefined}
        aria-invalid={!!problem}
        {...attributes}
        onInput={(event) => change(event.currentTarget.value)}
      />
      {suggestions && (
        <datalist id={`${id}-list`}>
          {suggestions.map(({ value, label }) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </datalist>
      )}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
      {problem && (
        <p class="form-problems" role="alert">
          <Message text={problem} />
        </p>
      )}
    </div>
  );
}

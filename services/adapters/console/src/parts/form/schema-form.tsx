import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ApiError } from '../../api/client';
import type { Json } from '../../api/json';
import type { MoneyInput } from '../../api/types';
import { findProblems, isWithin, type Problem, syntaxProblems, withValueAt } from '../../model/form-values';
import { namesOf } from '../../model/input-fields';
import { unitAt } from '../../model/money-inputs';
import { type FormValue, isObject, Schema } from '../../model/schema';
import { Field, ObjectFields } from './fields';
import { MoneyContext } from './money-control';
import '../../styles/forms.css';

const ANY = new Schema({});

export type Form = ReturnType<typeof useSchemaForm>;

/**
 * The state of a `SchemaForm`. Each `id` keeps its own value, which starts as `initial` or the schema's defaults.
 * `moneyInputs` are edited as money.
 */
export function useSchemaForm(source: Json | undefined, initial?: Json, id = '', moneyInputs?: MoneyInput[]) {
  const schema = useMemo(() => new Schema(source), [source]);
  const start = useMemo(() => initial ?? schema.initial() ?? {}, [schema, initial]);
  const [edits, setEdits] = useState(new Map<string, FormValue>());
  const [jsonId, setJsonId] = useState<string>();
  const [failed, setFailed] = useState<{ id: string; value: FormValue; findings: Problem[] }>();
  const value = edits.has(id) ? edits.get(id) : start;
  const isJson = jsonId === id || schema.control === 'json' || !schema.canDisplay(value);
  // JSON is validated only by the server, so that the form can never block a valid value.
  const check = () => findProblems(value, isJson ? undefined : schema);
  const fail = (findings: Problem[] = []) => setFailed({ id, value, findings });
  return {
    id,
    schema,
    value,
    isJson,
    failed,
    problems: failed?.id === id ? [...check(), ...(failed.value === value ? failed.findings : [])] : [],
    change(next: FormValue) {
      if (isJson) setJsonId(id);
      setEdits((before) => new Map(before).set(id, next));
    },
    money: {
      unitAt: (path: string) => (isJson ? undefined : unitAt(moneyInputs, value, path)),
      setAt: (path: string, next: FormValue) =>
        setEdits((before) =>
          new Map(before).set(id, withValueAt(before.get(id) ?? start, namesOf(path), next)),
        ),
    },
    toggleJson() {
      if (syntaxProblems(value).length > 0) fail();
      else if (isJson && !schema.canDisplay(value))
        fail([{ path: '', message: 'The form cannot display a value of this type.' }]);
      else setJsonId(isJson ? undefined : id);
    },
    /** Returns the value to submit. If it has problems, displays them and returns `undefined`. */
    read(): Json | undefined {
      if (check().length === 0) return value as Json;
      fail();
      return undefined;
    },
    /** Displays the server's findings next to their fields. `prefix` is the value's path in the request. */
    report(findings: Problem[], prefix: string) {
      if (findings.length === 0) return;
      fail(
        findings.map(({ path, message }) => ({
          path: isWithin(path, prefix) ? path.slice(prefix.length) : path,
          message,
        })),
      );
    },
  };
}

/** Returns a rejection handler that displays an error's findings in the form, and throws the error again. */
export const reportTo =
  (form: Form, prefix: string) =>
  (error: unknown): never => {
    if (error instanceof ApiError) form.report(error.findings, prefix);
    throw error;
  };

/** Edits a JSON value with controls generated from its schema, or as JSON. */
export function SchemaForm({ form, label }: { form: Form; label: string }) {
  const { schema, value, change, problems, isJson } = form;
  const element = useRef<HTMLFieldSetElement>(null);
  useLayoutEffect(
    () => element.current?.querySelector<HTMLElement>('[aria-invalid=true]')?.focus(),
    [form.failed],
  );
  const props = { schema, value, change, problems, label, path: '', isRequired: true };
  return (
    <fieldset class="schema-form" ref={element} key={form.id}>
      <legend>{label}</legend>
      {schema.control !== 'json' && (
        <button type="button" class="minor" onClick={form.toggleJson}>
          {isJson ? 'Edit as form' : 'Edit as JSON'}
        </button>
      )}
      <MoneyContext.Provider value={form.money}>
        {!isJson && schema.control === 'object' && isObject(value) ? (
          <ObjectFields {...props} />
        ) : (
          <Field key={isJson} {...props} schema={isJson ? ANY : schema} />
        )}
      </MoneyContext.Provider>
    </fieldset>
  );
}

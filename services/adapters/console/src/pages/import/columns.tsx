/** The mapping of columns to fields. */
import { useId } from 'preact/hooks';
import { Line } from '../../parts/untrusted-text';
import type { Import, Preview } from './use-import';

type Field = Preview['fields'][number];

/** The option for a fixed value. It cannot be a column's letter. */
const FIXED = '=';

/** With more fields than this, the unused ones are behind a disclosure. */
const FIELDS_SHOWN = 8;

const UNITS = { major: 'Read in major units, such as euros', minor: 'Read in minor units, such as cents' };

export const fieldLabel = ({ name, title }: Field) => (title && !name.includes('.') ? title : name);

const columnLabel = ({ letter, name }: Preview['columns'][number]) =>
  name ? `${name} (${letter})` : `Column ${letter}`;

export function Columns({ state, preview }: { state: Import; preview: Preview }) {
  const { fields, columns, problems } = preview;
  const isProminent = (field: Field) =>
    fields.length <= FIELDS_SHOWN ||
    field.required ||
    field.column !== undefined ||
    field.value !== undefined ||
    problems.some((one) => one.field === field.name);
  const rows = (list: Field[]) =>
    list.map((field) => <FieldRow key={field.name} field={field} state={state} preview={preview} />);
  const others = fields.filter((field) => !isProminent(field));
  const ignored = columns.filter((column) => column.ignored);
  return (
    <>
      <h2>Columns</h2>
      {rows(fields.filter(isProminent))}
      {others.length > 0 && (
        <details>
          <summary>Optional fields ({others.length})</summary>
          {rows(others)}
        </details>
      )}
      {ignored.length > 0 && (
        <p class="quiet">
          Ignored: <Line text={ignored.map(columnLabel).join(', ')} />
        </p>
      )}
    </>
  );
}

function FieldRow({ field, state, preview }: { field: Field; state: Import; preview: Preview }) {
  const id = useId();
  const { name } = field;
  const { columns = {}, values = {} } = state.settings;
  const others = (all: Record<string, string>) =>
    Object.fromEntries(Object.entries(all).filter(([other]) => other !== name));
  const setValue = (value: string) =>
    state.update({ columns: others(columns), values: { ...values, [name]: value } });
  const setColumn = (letter: string) =>
    state.update({ columns: { ...columns, [name]: letter }, values: others(values) });
  const isFixed = Object.hasOwn(values, name);
  const column = Object.hasOwn(columns, name) ? columns[name] : field.column;
  const none = field.fromAmount ? 'From the amount' : field.required ? 'Select a column…' : 'Leave empty';
  return (
    <div class="import-field">
      <label for={id}>
        <Line text={fieldLabel(field)} />
      </label>
      <select
        id={id}
        value={isFixed ? FIXED : (column ?? '')}
        aria-invalid={preview.problems.some((one) => one.field === name)}
        onChange={({ currentTarget: { value } }) => (value === FIXED ? setValue('') : setColumn(value))}
      >
        <option value="">{none}</option>
        {preview.columns.map((one) => (
          <option key={one.letter} value={one.letter}>
            {columnLabel(one)}
          </option>
        ))}
        <option value={FIXED}>Same value in every row…</option>
      </select>
      {isFixed && (
        <input
          aria-label={`${fieldLabel(field)} in every row`}
          value={values[name]}
          onInput={(event) => setValue(event.currentTarget.value)}
        />
      )}
      {field.unit && <small>{UNITS[field.unit]}</small>}
    </div>
  );
}

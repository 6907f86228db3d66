/** The settings that override what was detected in the file, and that keep the answers to its problems editable. */
import { useId } from 'preact/hooks';
import type { Import } from './use-import';

const ENCODINGS = 'utf-8 windows-1252 windows-1250 windows-1251 windows-1257 macintosh shift_jis gbk euc-kr';

const named = (values: string[]) => Object.fromEntries(values.map((value) => [value, value]));

export const localTimeZone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

export function FileOptions({ state }: { state: Import }) {
  const { settings, update, preview } = state;
  const id = useId();
  const sheets = preview?.sheets ?? [];
  const isWorkbook = sheets.length > 0;
  const select = (name: SelectProps['name'], label: string, options: Record<string, string>) => (
    <Select state={state} name={name} label={label} options={options} />
  );
  return (
    <details>
      <summary>File options</summary>
      {isWorkbook && select('sheet', 'Sheet', named(sheets))}
      <div class="import-field">
        <label for={id}>Header line</label>
        <input
          id={id}
          type="number"
          min={0}
          value={settings.headerLine ?? ''}
          placeholder={preview?.headerLine ? `Automatic (${preview.headerLine})` : 'Automatic'}
          onInput={({ currentTarget: { value, valueAsNumber, validity } }) =>
            update({ headerLine: value && validity.valid ? valueAsNumber : undefined })
          }
        />
      </div>
      {select('amountUnit', 'Unit', { major: 'Major, such as euros', minor: 'Minor, such as cents' })}
      {select('decimal', 'Decimal mark', { point: 'Point: 1,250.50', comma: 'Comma: 1.250,50' })}
      {select('dateOrder', 'Dates', { dmy: 'Day first', mdy: 'Month first' })}
      {select(
        'timeZone',
        'Time zone',
        named([localTimeZone(), 'UTC', ...Intl.supportedValuesOf('timeZone')]),
      )}
      {isWorkbook
        ? select('hiddenRows', 'Hidden rows', { skip: 'Skip', include: 'Include' })
        : select('encoding', 'Encoding', named(ENCODINGS.split(' ')))}
    </details>
  );
}

interface SelectProps {
  state: Import;
  name: 'sheet' | 'amountUnit' | 'decimal' | 'dateOrder' | 'timeZone' | 'hiddenRows' | 'encoding';
  label: string;
  options: Record<string, string>;
}

function Select({ state, name, label, options }: SelectProps) {
  const id = useId();
  return (
    <div class="import-field">
      <label for={id}>{label}</label>
      <select
        id={id}
        value={state.settings[name] ?? ''}
        onChange={(event) => state.update({ [name]: event.currentTarget.value || undefined })}
      >
        <option value="">Automatic</option>
        {Object.entries(options).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

/** The controls for single values. */
import { useRef, useState } from 'preact/hooks';
import { type Json, printJson, stringifyJson } from '../../api/json';
import { isTimestamp, readJson, readNumber } from '../../model/form-values';
import { type FormValue, type Schema, Unparsed } from '../../model/schema';
import { isoTimestamp } from '../../model/time';
import { serverNow, Timestamp } from '../time';

export interface ControlProps {
  schema: Schema;
  value: FormValue;
  change: (value: FormValue) => void;
  isRequired: boolean;
}

type Props = ControlProps & { attributes: object };

/** Browsers must not rewrite or store these values, which can be identifiers or secrets. */
const VERBATIM = { spellcheck: false, autocomplete: 'off', autocapitalize: 'off' } as const;
const ROWS_MAX = 14;

const rowsFor = (text: string, least: number) => Math.min(ROWS_MAX, Math.max(least, text.split('\n').length));

function describe(value: Json): string {
  if (typeof value === 'boolean') return value ? 'Yes' : 'No';
  return typeof value === 'string' && value ? value : stringifyJson(value);
}

/** Explains what an empty control submits. */
function placeholder({ schema, value, isRequired }: ControlProps): string {
  if (value === null) return 'null';
  if (value === '') return 'Empty string';
  const preset = schema.keywords.default;
  return isRequired || preset === undefined || preset === null ? '' : `Default: ${describe(preset)}`;
}

export function ChoiceControl(props: Props) {
  const { schema, value, change, isRequired, attributes } = props;
  return (
    <select
      {...attributes}
      value={schema.choiceIndex(value)}
      onChange={(event) => change(schema.choices[Number(event.currentTarget.value)])}
    >
      <option value={-1}>{placeholder(props) || (isRequired ? 'Select…' : 'Not set')}</option>
      {schema.choices.map((choice, index) => (
        <option key={index} value={index}>
          {describe(choice)}
        </option>
      ))}
    </select>
  );
}

/** Schemas rarely mark multi-line strings, and an `input` would drop their line breaks. */
export function StringControl(props: Props) {
  const { schema, value, change, isRequired, attributes } = props;
  const text = typeof value === 'string' ? value : '';
  const [lineEnding] = useState(text.includes('\r\n') ? '\r\n' : '\n');
  const format = schema.text('format');
  return (
    <>
      <textarea
        {...attributes}
        {...VERBATIM}
        rows={rowsFor(text, 1)}
        value={text.replaceAll('\r\n', '\n')}
        placeholder={placeholder(props) || (format === 'date' ? 'YYYY-MM-DD' : '')}
        onInput={({ currentTarget: { value } }) =>
          change(value || isRequired ? value.replaceAll('\n', lineEnding) : undefined)
        }
      />
      {text !== text.trim() && !text.trim().includes('\n') && (
        <small>This value starts or ends with a space or line break.</small>
      )}
      {format === 'date-time' && isTimestamp(text) && (
        <small>
          In your time zone: <Timestamp at={text} />
        </small>
      )}
      {format === 'date-time' && !text && (
        <button type="button" class="minor" onClick={() => change(isoTimestamp(serverNow()))}>
          Insert current time
        </button>
      )}
    </>
  );
}

/** Keeps the text as typed, for as long as the value is the one that was parsed from it. */
function useParsedText(value: FormValue, change: Props['change'], read: (text: string) => FormValue) {
  const typed = useRef<{ text: string; value: FormValue }>(undefined);
  const print = () => {
    if (value instanceof Unparsed) return value.text;
    return value === undefined ? '' : printJson(value as Json);
  };
  return {
    value: typed.current && typed.current.value === value ? typed.current.text : print(),
    onInput({ currentTarget: { value: text } }: { currentTarget: { value: string } }) {
      typed.current = { text, value: read(text) };
      change(typed.current.value);
    },
  };
}

/** A text input, because `type="number"` discards invalid characters and rounds when it steps. */
export function NumberControl(props: Props) {
  const text = useParsedText(props.value ?? undefined, props.change, readNumber);
  return <input {...props.attributes} {...VERBATIM} {...text} placeholder={placeholder(props)} />;
}

export function JsonControl(props: Props) {
  const text = useParsedText(props.value, props.change, readJson);
  return (
    <textarea
      {...props.attributes}
      {...VERBATIM}
      {...text}
      class="json-text"
      rows={rowsFor(text.value, 2)}
      placeholder={placeholder(props)}
    />
  );
}

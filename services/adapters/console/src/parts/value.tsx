import { useState } from 'preact/hooks';
import { ExactNumber, type Json, type JsonObject, printJson } from '../api/json';
import { UntrustedText } from './untrusted-text';

/** The number of list items or object fields displayed initially. */
const ITEMS = 40;
/** The maximum number that one click adds. */
const MORE = 500;

/**
 * Determines which references a value can contain: secrets and other steps' outputs in a plan, only secrets
 * in the inputs sent to a worker, and none in plain data.
 */
type Form = 'planned' | 'known' | 'data';

/** Displays a JSON value with names on the left and values on the right, preserving every digit. */
export function Value({ value, form = 'known' }: { value: Json | undefined; form?: Form }) {
  if (value === undefined) return <span class="quiet">unknown</span>;
  if (value === null || typeof value === 'boolean') return <span class="value-word">{String(value)}</span>;
  if (typeof value === 'number' || value instanceof ExactNumber)
    return <span class="value-number">{String(value)}</span>;
  if (typeof value === 'string') {
    return value === '' ? <span class="quiet">empty string</span> : <UntrustedText text={value} />;
  }
  if (Array.isArray(value)) {
    if (value.length === 0) return <span class="quiet">empty list</span>;
    return <Items entries={value.map((item, index) => [String(index + 1), item])} form={form} isList />;
  }
  const reference = bound(value, form);
  if (reference) return reference;
  const entries = Object.entries(value);
  return entries.length === 0 ? (
    <span class="quiet">empty object</span>
  ) : (
    <Items entries={entries} form={form} />
  );
}

/** Renders an unresolved input as a reference to its source. */
function bound(value: JsonObject, form: Form) {
  const names = Object.keys(value).filter((name) => name !== 'default');
  const [name = ''] = names;
  const target = value[name];
  if (names.length !== 1 || form === 'data') return undefined;
  if (name === '$secret' && typeof target === 'string') {
    return (
      <span class="bound">
        secret <bdi>{target}</bdi>
      </span>
    );
  }
  if (form !== 'planned') return undefined;
  if (name === '$literal') return <Value value={target} form="data" />;
  if (typeof target !== 'string') return undefined;
  if (name === '$text') {
    return (
      <span class="bound">
        text <bdi>{target}</bdi>
      </span>
    );
  }
  if (name !== '$from') return undefined;
  const [, , step, ...rest] = target.split('/');
  return (
    <span class="bound">
      from {step}: <bdi>{rest.join('/')}</bdi>
      {'default' in value && (
        <>
          , or <Value value={value.default} form="data" />
        </>
      )}
    </span>
  );
}

function Items({ entries, form, isList }: { entries: [string, Json][]; form: Form; isList?: boolean }) {
  const [count, setCount] = useState(ITEMS);
  return (
    <>
      <dl class={isList ? 'value value-list' : 'value'}>
        {entries.slice(0, count).map(([name, item]) => (
          <div key={name}>
            <dt>
              <UntrustedText text={name} />
            </dt>
            <dd>
              <Value value={item} form={form} />
            </dd>
          </div>
        ))}
      </dl>
      {entries.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + MORE)}>
          Show {entries.length > count + MORE ? 'more of' : 'all'} {entries.length.toLocaleString('en')}
        </button>
      )}
    </>
  );
}

/** Displays a value as raw JSON, for reading or copying. */
export function Raw({ value }: { value: Json }) {
  return (
    <pre class="raw" tabIndex={0}>
      <UntrustedText text={printJson(value)} length={20_000} />
    </pre>
  );
}

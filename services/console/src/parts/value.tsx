import { useState } from 'preact/hooks';
import { Digits, type Json, type Members, printJson } from '../api/json';
import { Said } from './said';

/** The items of a list or an object that are shown at once. */
const ITEMS = 40;

/**
 * What may stand in the place of a value: in a plan also outputs of other steps, in the inputs that a worker
 * gets only secrets, and in plain data nothing.
 */
type Form = 'planned' | 'known' | 'data';

/** A value of JSON, for people: names on the left, values on the right, and every digit. */
export function Value({ value, form = 'known' }: { value: Json | undefined; form?: Form }) {
  if (value === undefined) return <span class="quiet">not known</span>;
  if (value === null || typeof value === 'boolean') return <span class="value-word">{String(value)}</span>;
  if (typeof value === 'number' || value instanceof Digits)
    return <span class="value-number">{String(value)}</span>;
  if (typeof value === 'string') {
    return value === '' ? <span class="quiet">empty text</span> : <Said text={value} />;
  }
  if (Array.isArray(value)) {
    if (value.length === 0) return <span class="quiet">empty list</span>;
    return <Items entries={value.map((item, index) => [String(index + 1), item])} form={form} isList />;
  }
  const reference = bound(value, form);
  if (reference) return reference;
  const entries = Object.entries(value);
  return entries.length === 0 ? <span class="quiet">nothing</span> : <Items entries={entries} form={form} />;
}

/** Inputs that are not known yet name the place that they will come from. */
function bound(value: Members, form: Form) {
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
              <bdi>{name}</bdi>
            </dt>
            <dd>
              <Value value={item} form={form} />
            </dd>
          </div>
        ))}
      </dl>
      {entries.length > count && (
        <button type="button" class="more" onClick={() => setCount(entries.length)}>
          Show all {entries.length.toLocaleString('en')}
        </button>
      )}
    </>
  );
}

/** The value as it was sent, to be read or copied. */
export function Raw({ value }: { value: Json }) {
  return (
    <pre class="raw" tabIndex={0}>
      <Said text={printJson(value)} length={20_000} />
    </pre>
  );
}

import { type Json, type JsonObject, printJson } from '../../api/json';
import { Raw } from '../../parts/value';

/** Displays a JSON Schema as a table of its fields, with the full schema below. */
export function Schema({ title, schema }: { title: string; schema: Json }) {
  const { properties, required } = (schema ?? {}) as JsonObject;
  const names = Object.entries((properties ?? {}) as JsonObject);
  return (
    <section>
      <h3>{title}</h3>
      {names.length > 0 ? (
        <dl class="schema">
          {names.map(([name, field]) => (
            <div key={name}>
              <dt>
                {name}
                {!(required as Json[] | undefined)?.includes(name) && <small> optional</small>}
              </dt>
              <dd>{kindOf(field as JsonObject)}</dd>
            </div>
          ))}
        </dl>
      ) : (
        <p class="quiet">The schema defines no fields.</p>
      )}
      <details>
        <summary>JSON Schema</summary>
        <Raw value={schema} />
      </details>
    </section>
  );
}

function kindOf(field: JsonObject): string {
  const { type, description, $ref, items, ...rest } = field;
  const kind = Array.isArray(type) ? type.join(' or ') : String(type ?? $ref ?? 'any');
  const rules = Object.entries(rest)
    .filter(([name]) => !['properties', 'required', 'additionalProperties', 'title'].includes(name))
    .map(([name, value]) => `${name} ${printJson(value).replace(/\s+/g, ' ')}`);
  const of = (items as JsonObject | undefined)?.type;
  return [of ? `${kind} of ${String(of)}` : kind, ...rules, description].filter(Boolean).join(', ');
}

import type { Json } from '../../api/json';
import { Schema as SchemaNode } from '../../model/schema';
import { outlineOf } from '../../model/schema-outline';
import { Raw } from '../../parts/value';

/** Displays a JSON Schema as a table of its fields, with the full schema below. */
export function Schema({ title, schema }: { title: string; schema: Json }) {
  const fields = outlineOf(new SchemaNode(schema));
  return (
    <section>
      <h3>{title}</h3>
      {fields.length > 0 ? (
        <dl class="schema">
          {fields.map(({ name, isRequired, description }) => (
            <div key={name}>
              <dt>
                {name}
                {!isRequired && <small> optional</small>}
              </dt>
              <dd>{description}</dd>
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

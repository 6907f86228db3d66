/** Lists the fields of a JSON Schema in plain words, with references resolved. */
import { printJson } from '../api/json';
import type { Schema } from './schema';

export interface OutlineField {
  /** The path of the field, such as `body.amount`. */
  name: string;
  isRequired: boolean;
  description: string;
}

/** Also ends the recursion through a schema that refers to itself. */
const DEPTH_MAX = 2;

const CONSTRAINTS = [
  'format',
  'default',
  'minimum',
  'maximum',
  'minLength',
  'maxLength',
  'pattern',
  'minItems',
  'maxItems',
];

export function outlineOf(parent: Schema, path: string[] = []): OutlineField[] {
  return parent.fields.flatMap(({ name, schema, isRequired }) => {
    const names = [...path, name];
    const field = { name: names.join('.'), isRequired, description: describe(schema) };
    return [field, ...(path.length < DEPTH_MAX ? outlineOf(schema, names) : [])];
  });
}

function describe(schema: Schema): string {
  const constraints = CONSTRAINTS.flatMap((name) => {
    const value = schema.keywords[name];
    return value === undefined ? [] : `${name} ${printJson(value).replace(/\s+/g, ' ')}`;
  });
  return [[kindOf(schema), ...constraints].join(', '), schema.text('description')]
    .filter(Boolean)
    .join(' · ');
}

const typeOf = (schema: Schema) => schema.text('type') ?? (schema.control === 'object' ? 'object' : 'any');

function kindOf(schema: Schema): string {
  if (schema.choices.length > 0) return schema.choices.map((one) => printJson(one)).join(' or ');
  if (schema.control === 'union') return [...new Set(schema.variants.map(typeOf))].join(' or ');
  return schema.control === 'array' ? `list of ${typeOf(schema.item)}` : typeOf(schema);
}

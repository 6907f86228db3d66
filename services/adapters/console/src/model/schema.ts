/** Reads a JSON Schema to choose form controls. The server remains responsible for full validation. */
import { ExactNumber, type Json, type JsonObject, stringifyJson } from '../api/json';

/** Text that cannot be parsed yet. It takes the place of its value, so that a stale value cannot be submitted. */
export class Unparsed {
  constructor(
    readonly text: string,
    readonly problem: string,
  ) {}
}

/** A value that is being edited. `undefined` is an omitted field, or a list item that is still empty. */
export type FormValue = Json | Unparsed | undefined | FormValue[] | FormObject;
export type FormObject = { [name: string]: FormValue };

export const isObject = (value: unknown): value is JsonObject =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

export const isNumber = (value: unknown): value is number | ExactNumber =>
  typeof value === 'number' || value instanceof ExactNumber;

/** Returns a field, ignoring inherited names such as `constructor`. */
export const fieldOf = (value: FormValue, name: string): Json | undefined =>
  isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;

export const pointerTo = (path: string, name: string | number) =>
  `${path}/${String(name).replaceAll('~', '~0').replaceAll('/', '~1')}`;

const listOf = (value: Json | undefined) => (Array.isArray(value) ? value : []);
const objectOf = (value: Json | undefined) => (isObject(value) ? value : {});

/** Limits recursion through schemas that refer to themselves. */
const DEPTH_MAX = 6;
const NESTED_UNIONS_MAX = 2;

export type Control = 'choice' | 'string' | 'number' | 'object' | 'array' | 'union' | 'json';

/** One node of a schema, with `$ref`, `allOf` and nullable unions resolved. */
export class Schema {
  readonly keywords: JsonObject;

  constructor(
    source: Json | undefined,
    private readonly root: Json | undefined = source,
  ) {
    this.keywords = flatten(source, root, []);
  }

  text(keyword: string): string | undefined {
    const value = this.keywords[keyword];
    return typeof value === 'string' && value ? value : undefined;
  }

  get isNullable(): boolean {
    return this.keywords.nullable === true;
  }

  get choices(): Json[] {
    const { const: only, enum: all, type } = this.keywords;
    if (only !== undefined) return [only];
    return all === undefined && type === 'boolean' ? [true, false] : listOf(all);
  }

  get fields(): { name: string; schema: Schema; isRequired: boolean }[] {
    const properties = objectOf(this.keywords.properties);
    const required = listOf(this.keywords.required).map(String);
    return [...new Set([...Object.keys(properties), ...required])].map((name) => ({
      name,
      schema: new Schema(fieldOf(properties, name), this.root),
      isRequired: required.includes(name),
    }));
  }

  get item(): Schema {
    return new Schema(this.keywords.items, this.root);
  }

  get variants(): Schema[] {
    return this.expandUnion(NESTED_UNIONS_MAX);
  }

  private expandUnion(depth: number): Schema[] {
    const {
      anyOf,
      title: _title,
      description: _description,
      default: _default,
      nullable: _nullable,
      ...shared
    } = this.keywords;
    return listOf(anyOf).flatMap((variant) => {
      const schema = new Schema({ allOf: [shared, variant] }, this.root);
      if (schema.control !== 'union') return schema;
      return depth > 0 ? schema.expandUnion(depth - 1) : new Schema({});
    });
  }

  get control(): Control {
    const { type, anyOf, properties, items, prefixItems } = this.keywords;
    if (this.choices.length > 0) return 'choice';
    // Some unions only add constraints, such as "one of these fields is required".
    if (
      listOf(anyOf).some((one) => fieldOf(one, 'type') || fieldOf(one, '$ref') || fieldOf(one, 'properties'))
    )
      return 'union';
    if (type === 'string') return 'string';
    if (type === 'integer' || type === 'number') return 'number';
    if (type === 'array') return isObject(items) && !prefixItems ? 'array' : 'json';
    return Object.keys(objectOf(properties)).length > 0 ? 'object' : 'json';
  }

  /** Whether this schema's control can display a value without changing it. */
  canDisplay(value: FormValue): boolean {
    if (value === undefined || (value === null && this.isNullable)) return true;
    switch (this.control) {
      case 'choice':
        return this.choiceIndex(value) >= 0;
      case 'string':
        // Text areas normalize line endings, and only uniform ones can be restored.
        return typeof value === 'string' && !(value.includes('\r') && /\r(?!\n)|(?<!\r)\n/.test(value));
      case 'number':
        return isNumber(value) || value instanceof Unparsed;
      case 'object':
        return isObject(value) && !isSecretReference(value);
      case 'array':
        return Array.isArray(value);
      case 'union':
        return this.variantIndex(value) >= 0;
      default:
        return true;
    }
  }

  choiceIndex(value: FormValue): number {
    return this.choices.findIndex((choice) => stringifyJson(choice) === stringifyJson(value));
  }

  /** Returns the variant that declares most of a value's fields, or -1 if none can display the value. */
  variantIndex(value: FormValue): number {
    const scores = this.variants.map((variant) => {
      if (!variant.canDisplay(value)) return -1;
      if (variant.control === 'json') return 0;
      const present = variant.fields.filter(({ name }) => fieldOf(value, name) !== undefined);
      const hasOtherTag = present.some(
        ({ name, schema }) => schema.control === 'choice' && !schema.canDisplay(fieldOf(value, name)),
      );
      return hasOtherTag ? -1 : 1 + present.length;
    });
    return scores.indexOf(Math.max(0, ...scores));
  }

  /** The initial value of a required field. Optional fields are omitted, so that the tool applies its defaults. */
  initial(depth = 0): FormValue {
    if (depth > DEPTH_MAX) return undefined;
    const { default: preset, type, minItems } = this.keywords;
    if (preset !== undefined && preset !== null) return preset;
    if (this.choices.length === 1) return this.choices[0];
    if (this.control === 'union') return this.variants[0]?.initial(depth + 1);
    if (type === 'array') return minItems && this.control === 'array' ? [this.item.initial(depth + 1)] : [];
    if (type !== 'object' && this.control !== 'object') return undefined;
    const entries = this.fields
      .filter(({ isRequired }) => isRequired)
      .map(({ name, schema }) => [name, schema.initial(depth + 1)]);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  }
}

export const isSecretReference = (value: FormValue) =>
  isObject(value) && Object.keys(value).join() === '$secret';

function flatten(source: Json | undefined, root: Json | undefined, visited: string[]): JsonObject {
  const { $ref, allOf, anyOf, oneOf, ...own } = objectOf(source);
  const bases = listOf(allOf).map((part) => flatten(part, root, visited));
  if (typeof $ref === 'string' && !visited.includes($ref))
    bases.push(flatten(lookUp($ref, root), root, [...visited, $ref]));
  let variants = listOf(anyOf ?? oneOf);
  if (Array.isArray(own.type)) {
    if (variants.length === 0) variants = own.type.map((type) => ({ type }));
    delete own.type;
  }
  const others = variants.filter((variant) => fieldOf(variant, 'type') !== 'null');
  if (others.length < variants.length) own.nullable = true;
  const constants = others.map((variant) => fieldOf(variant, 'const'));
  if (others.length === 1) bases.push(flatten(others[0], root, visited));
  else if (others.length > 1 && constants.every((one) => one !== undefined)) own.enum = constants;
  else if (others.length > 1) own.anyOf = others;
  return [...bases, own].reduce(merge);
}

function merge(base: JsonObject, next: JsonObject): JsonObject {
  return {
    ...base,
    ...next,
    properties: { ...objectOf(base.properties), ...objectOf(next.properties) },
    required: [...listOf(base.required), ...listOf(next.required)],
  };
}

/** Resolves a reference within the document. Other references are never fetched. */
function lookUp(reference: string, root: Json | undefined): Json | undefined {
  const [start, ...names] = reference.split('/');
  if (start !== '#') return undefined;
  return names.reduce<Json | undefined>(
    (node, name) =>
      Array.isArray(node)
        ? node[Number(name)]
        : fieldOf(node, name.replaceAll('~1', '/').replaceAll('~0', '~')),
    root,
  );
}

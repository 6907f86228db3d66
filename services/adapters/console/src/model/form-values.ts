/** Parses and checks the values of a generated form. */
import { type Json, parseUserJson } from '../api/json';
import type { Finding } from '../api/types';
import {
  type FormValue,
  fieldOf,
  isNumber,
  isObject,
  isSecretReference,
  pointerTo,
  type Schema,
  Unparsed,
} from './schema';

export type Problem = Pick<Finding, 'path' | 'message'>;

export function readJson(text: string): FormValue {
  if (!text.trim()) return undefined;
  try {
    return parseUserJson(text);
  } catch (error) {
    return new Unparsed(text, `This is not valid JSON: ${(error as Error).message}.`);
  }
}

export function readNumber(text: string): FormValue {
  const value = readJson(text);
  if (value === undefined || isNumber(value)) return value;
  return new Unparsed(text, 'Enter a number such as 1200 or 12.5, without commas or leading zeros.');
}

function leaves(value: FormValue, path = ''): [path: string, value: FormValue][] {
  if (!Array.isArray(value) && !isObject(value)) return [[path, value]];
  return Object.entries(value).flatMap(([name, child]) => leaves(child, pointerTo(path, name)));
}

const MISSING = 'Enter a value.';
/** The server's placeholder for a secret. */
export const MASK = '[MASKED SECRET]';

/** The problems that prevent a value from being written as JSON. */
export const syntaxProblems = (value: FormValue): Problem[] =>
  leaves(value).flatMap(([path, leaf]) => {
    if (leaf === undefined) return { path, message: MISSING };
    return leaf instanceof Unparsed ? { path, message: leaf.problem } : [];
  });

/** The problems that prevent a value from being submitted. */
export function findProblems(value: FormValue, schema?: Schema): Problem[] {
  const masked = leaves(value)
    .filter(([, leaf]) => typeof leaf === 'string' && leaf.includes(MASK))
    .map(([path]) => ({ path, message: `Replace ${MASK} with the real value.` }));
  return [...syntaxProblems(value), ...masked, ...(schema ? schemaProblems(value, schema, '') : [])];
}

function schemaProblems(value: FormValue, schema: Schema, path: string): Problem[] {
  if (!schema.canDisplay(value)) return [];
  if (schema.control === 'union') {
    const best = schema.variants[schema.variantIndex(value)];
    const isValid = schema.variants.some(
      (one) => one.canDisplay(value) && schemaProblems(value, one, path).length === 0,
    );
    return best && !isValid ? schemaProblems(value, best, path) : [];
  }
  if (schema.control === 'array' && Array.isArray(value)) {
    return value.flatMap((item, index) => schemaProblems(item, schema.item, pointerTo(path, index)));
  }
  if (schema.control === 'object' && isObject(value)) {
    return schema.fields.flatMap(({ name, schema, isRequired }) => {
      const field = fieldOf(value, name);
      if (field !== undefined) return schemaProblems(field, schema, pointerTo(path, name));
      return isRequired ? { path: pointerTo(path, name), message: MISSING } : [];
    });
  }
  const message = scalarProblem(value, schema);
  return message ? [{ path, message }] : [];
}

function scalarProblem(value: FormValue, { keywords }: Schema): string | undefined {
  const { type, minimum, maximum, minLength, format } = keywords;
  if (isNumber(value)) {
    // "1.000" is a valid integer in JSON Schema, but many users would mean one thousand.
    if (type === 'integer' && /\.(?!0$)/.test(String(value)))
      return 'Enter a whole number, without separators.';
    if (isNumber(minimum) && Number(value) < Number(minimum)) return `The minimum is ${minimum}.`;
    if (isNumber(maximum) && Number(value) > Number(maximum)) return `The maximum is ${maximum}.`;
  }
  if (value === '' && minLength) return MISSING;
  if (typeof value === 'string' && format === 'date-time' && !isTimestamp(value)) {
    return 'Enter a valid date and time with its zone, such as 2027-01-31T09:00:00+01:00.';
  }
  return undefined;
}

export function isTimestamp(text: string): boolean {
  const day = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i.exec(text)?.[1];
  // `Date` accepts 30 February as a day in March.
  return !!day && !Number.isNaN(Date.parse(text)) && new Date(day).toISOString().startsWith(day);
}

/** Returns a copy of `parent` in which the value at a path is replaced. */
export function withValueAt(parent: FormValue, [name, ...rest]: string[], value: FormValue): FormValue {
  if (name === undefined) return value;
  if (Array.isArray(parent)) {
    return parent.map((item, index) => (String(index) === name ? withValueAt(item, rest, value) : item));
  }
  return isObject(parent) ? { ...parent, [name]: withValueAt(fieldOf(parent, name), rest, value) } : parent;
}

export const isWithin = (path: string, parent: string) => path === parent || path.startsWith(`${parent}/`);

/** Escapes data whose field names start with `$`, which would be bindings in a draft. */
export function asLiteral(value: Json): Json {
  if (Array.isArray(value)) return value.map(asLiteral);
  if (!isObject(value) || isSecretReference(value)) return value;
  if (Object.keys(value).some((name) => name.startsWith('$'))) return { $literal: value };
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, asLiteral(field)]));
}

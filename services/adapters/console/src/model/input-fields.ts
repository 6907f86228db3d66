/** Reads the inputs of an approval with the action's definition. Labels never come from the requester. */
import { type Json, type JsonObject, stringifyJson } from '../api/json';
import type { ApprovalSummary } from '../api/types';
import { fieldOf, isObject, pointerTo, Schema } from './schema';

export type Definition = ApprovalSummary['definition'];

export interface InputField {
  name: string;
  /** Absent if the schema does not declare the field. */
  label?: string;
  schema: Schema;
  value: Json;
  /** Whether the field was omitted, and `value` is the schema's default. */
  isDefault: boolean;
}

export function labelOf(name: string, schema: Schema | undefined): string {
  const words = name
    .replace(/(?<=[a-z])[A-Z](?![A-Z])/g, (letter) => ` ${letter.toLowerCase()}`)
    .replaceAll('_', ' ');
  return schema?.text('title') ?? words.charAt(0).toUpperCase() + words.slice(1);
}

/** Returns the fields in the schema's order, then those that it does not declare. */
export function inputFields(inputs: JsonObject, parent: Schema): InputField[] {
  const { fields } = parent.variants[parent.variantIndex(inputs)] ?? parent;
  const declared = new Map(fields.map(({ name, schema }) => [name, schema]));
  const labels = fields.map(({ name, schema }) => labelOf(name, schema));
  return [...new Set([...declared.keys(), ...Object.keys(inputs)])].flatMap((name) => {
    const schema = declared.get(name);
    const given = fieldOf(inputs, name);
    const value = given === undefined ? (schema?.keywords.default ?? undefined) : given;
    if (value === undefined) return [];
    const title = labelOf(name, schema);
    // Fields that refer to one definition inherit the same title.
    const label = labels.indexOf(title) === labels.lastIndexOf(title) ? title : name;
    return {
      name,
      value,
      schema: schema ?? new Schema({}),
      isDefault: given === undefined,
      ...(schema && { label }),
    };
  });
}

/** Returns the given fields with their pointers. The `body` of an imported HTTP operation is replaced by its fields. */
export function rowFields(
  inputs: JsonObject,
  schema: Schema,
  parent = '',
): (InputField & { pointer: string })[] {
  return inputFields(inputs, schema).flatMap((field) => {
    const pointer = pointerTo(parent, field.name);
    if (field.isDefault) return [];
    return pointer === '/body' && field.label && isObject(field.value)
      ? rowFields(field.value, field.schema, pointer)
      : { ...field, pointer };
  });
}

export interface Target {
  pointer: string;
  label: string;
  isRecipient: boolean;
  text: string;
}

export const PATH_FIELDS = ['path', 'file_path', 'filePath'];

export const textOf = (value: Json) => (typeof value === 'string' ? value : stringifyJson(value));

/** Returns the values that select what an action affects: its sensitive inputs and declared file path. */
export function targetsOf(inputs: Json | undefined, definition: Definition): Target[] {
  const { fields } = new Schema(definition?.inputSchema);
  const paths = fields
    .filter(({ name }) => PATH_FIELDS.includes(name))
    .map(({ name }) => [pointerTo('', name), 'path']);
  const kinds: Record<string, string> = { ...Object.fromEntries(paths), ...definition?.sensitiveInputs };
  return Object.entries(kinds).flatMap(([pointer, kind]) => {
    const names = namesOf(pointer);
    const field = names.length === 1 ? fields.find(({ name }) => name === names[0]) : undefined;
    const label = labelOf(names.filter((name) => name !== '*').join(' '), field?.schema);
    const values = valuesAt(inputs, names);
    if (values.length === 0) return [];
    return {
      pointer,
      label,
      isRecipient: /^(recipient|account)(:|$)/.test(kind),
      text: values.map(textOf).join(', '),
    };
  });
}

export const namesOf = (pointer: string) =>
  pointer
    .split('/')
    .slice(1)
    .map((name) => name.replaceAll('~1', '/').replaceAll('~0', '~'));

export function valuesAt(value: Json | undefined, [name, ...rest]: string[]): Json[] {
  if (value === undefined || value === null) return [];
  if (name === undefined) return Array.isArray(value) ? value : [value];
  if (!Array.isArray(value) && !isObject(value)) return [];
  return Object.entries(value).flatMap(([key, child]) =>
    name === '*' || key === name ? valuesAt(child, rest) : [],
  );
}

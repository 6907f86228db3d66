/** The parameters of a playbook that can receive the rows of a spreadsheet. */
import type { Json, JsonObject } from '../api/json';
import { isObject } from './schema';

const propertiesOf = (params: Json | undefined): JsonObject =>
  isObject(params) && isObject(params.properties) ? params.properties : {};

export function listParameters(params: Json | undefined): string[] {
  return Object.entries(propertiesOf(params))
    .filter(([, schema]) => isObject(schema) && [schema.type].flat().includes('array'))
    .map(([name]) => name);
}

/** Returns the schema of the other parameters, or `undefined` if there are none. */
export function withoutParameter(params: Json | undefined, name: string | undefined): Json | undefined {
  if (!isObject(params) || name === undefined) return undefined;
  const others = Object.entries(propertiesOf(params)).filter(([other]) => other !== name);
  if (others.length === 0) return undefined;
  const required = Array.isArray(params.required) ? params.required.filter((other) => other !== name) : [];
  return { ...params, properties: Object.fromEntries(others), required };
}

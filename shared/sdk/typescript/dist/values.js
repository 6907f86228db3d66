/**
 * Converts a tool's input to the JSON that policy evaluates and approvers see. The JSON comes from what a value
 * contains, never from its `toJSON`, and a value that cannot be read completely is rejected.
 */
import { parseExact, stringifyExact } from './json.js';
/** Reads each field once, so that a getter or a proxy cannot give the tool another value. */
export function snapshot(input) {
    const { value, json } = read(input, 'input', []);
    return { value, json: parseExact(stringifyExact(json)) };
}
export function isEqual(one, other) {
    if (typeof one !== 'object' || typeof other !== 'object' || !one || !other)
        return one === other;
    const fields = Object.entries(one);
    return (Array.isArray(one) === Array.isArray(other) &&
        fields.length === Object.keys(other).length &&
        fields.every(([name, value]) => Object.hasOwn(other, name) && isEqual(value, Reflect.get(other, name))));
}
/** Returns whether a result contains work that may still run, such as a promise in a list. */
export function isUnfinished(result, seen = new Set()) {
    if (typeof result !== 'object' || !result || seen.has(result) || ArrayBuffer.isView(result))
        return false;
    seen.add(result);
    if (isThenable(result) || isStream(result))
        return true;
    const isData = Array.isArray(result) || isPlain(result);
    const fields = isData ? Object.values(Object.getOwnPropertyDescriptors(result)) : [];
    return fields.some(({ value }) => isUnfinished(value, seen));
}
export function isThenable(value) {
    return typeof Object(value).then === 'function';
}
/** Returns whether iterating runs the tool's work, as with a generator. */
export function isStream(value) {
    const object = Object(value);
    return Symbol.asyncIterator in object || (Symbol.iterator in object && typeof object.next === 'function');
}
function read(value, path, parents) {
    if (typeof value === 'number' && !Number.isFinite(value))
        throw unsupported(path, `JSON has no \`${value}\``);
    if (value === null || ['string', 'number', 'boolean', 'bigint'].includes(typeof value)) {
        return { value, json: value };
    }
    if (typeof value !== 'object')
        throw unsupported(path, `JSON has no \`${typeof value}\``);
    if (parents.includes(value))
        throw unsupported(path, 'it contains itself');
    const inner = (item, name) => read(item, `${path}/${name}`, [...parents, value]);
    const kind = Object.getPrototypeOf(value)?.constructor;
    // The copies contain nothing but what the JSON shows.
    if (value instanceof Date && kind === Date && !Number.isNaN(value.getTime())) {
        const copy = new Date(value);
        return { value: copy, json: copy.toISOString() };
    }
    if (value instanceof URL && kind === URL) {
        const copy = new URL(value.href);
        return { value: copy, json: copy.href };
    }
    if (value instanceof Uint8Array) {
        const copy = Uint8Array.prototype.slice.call(value);
        return { value: copy, json: btoa(Array.from(copy, (byte) => String.fromCharCode(byte)).join('')) };
    }
    if (Array.isArray(value) || (value instanceof Set && kind === Set)) {
        const items = Array.from(value, inner);
        const values = items.map((it) => it.value);
        return { value: Array.isArray(value) ? values : new Set(values), json: items.map((it) => it.json) };
    }
    const isMap = value instanceof Map && kind === Map;
    if (!isMap && !isPlain(value)) {
        throw unsupported(path, `a \`${Object(kind).name}\` has no complete JSON form`);
    }
    const entries = isMap
        ? [...value]
        : Reflect.ownKeys(value).map((name) => [name, Reflect.get(value, name)]);
    const fields = entries.flatMap(([name, item]) => {
        if (typeof name !== 'string')
            throw unsupported(path, 'it has a key that is not a string');
        return item === undefined ? [] : [[name, inner(item, name)]];
    });
    const values = fields.map(([name, it]) => [name, it.value]);
    return {
        value: isMap ? new Map(values) : Object.fromEntries(values),
        json: Object.fromEntries(fields.map(([name, it]) => [name, it.json])),
    };
}
/** Also accepts the objects of another realm, such as a test runner's sandbox. */
function isPlain(value) {
    const prototype = Object.getPrototypeOf(value);
    return !prototype || (!Object.getPrototypeOf(prototype) && Object.keys(prototype).length === 0);
}
/** The message omits the value, which may be confidential. */
function unsupported(path, problem) {
    return new TypeError(`cannot govern \`${path}\`: ${problem}, so an approver could not see it. Keep the input as JSON, and convert it in \`execute\``);
}
/** An operator can confirm a call without its output. An error would invite the caller to repeat the call. */
export function warnIfOmitted(subject, output) {
    if (!output || typeof output !== 'object' || Array.isArray(output) || Object.keys(output).length > 0)
        return;
    console.warn(`${subject} took effect, but its response was lost, so its output is empty and may not match its schema`);
}

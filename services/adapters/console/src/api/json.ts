/** A number that would lose digits as a double. It keeps the text that the server sent. */
export class ExactNumber {
  constructor(readonly source: string) {}

  toString(): string {
    return this.source;
  }
}

export type Json = null | boolean | number | string | ExactNumber | Json[] | { [name: string]: Json };
export type JsonObject = { [name: string]: Json };

/** Matches numbers that may lose digits: long numbers, exponents, and fractions that end in 0. */
const MAY_LOSE_DIGITS = /(?:^|[[:,])\s*-?(?:[\d.]{16}|[\d.]+[eE]|\d+\.\d*0\s*(?:[,\]}]|$))/;

/** Parses JSON without losing digits. Most responses contain no such number and take the fast path. */
export function parseJson(text: string): Json {
  return MAY_LOSE_DIGITS.test(text) ? new Parser(text).parse() : JSON.parse(text);
}

/** Parses JSON that a user wrote. Errors report the line and column, and duplicate fields are rejected. */
export function parseUserJson(text: string): Json {
  return new Parser(text.replace(/^\uFEFF/, ''), true).parse();
}

class Parser {
  private at = 0;

  constructor(
    private readonly text: string,
    private readonly rejectsDuplicates = false,
  ) {}

  parse(): Json {
    const value = this.value();
    this.skip();
    if (this.at < this.text.length) this.fail();
    return value;
  }

  private value(): Json {
    this.skip();
    switch (this.text[this.at]) {
      case '{':
        return this.object();
      case '[':
        return this.list();
      case '"':
        return this.string();
      case 't':
        return this.literal('true', true);
      case 'f':
        return this.literal('false', false);
      case 'n':
        return this.literal('null', null);
      default:
        return this.number();
    }
  }

  private object(): Json {
    const fields: JsonObject = {};
    this.at += 1;
    if (this.consume('}')) return fields;
    do {
      this.skip();
      const name = this.string();
      if (this.rejectsDuplicates && Object.hasOwn(fields, name))
        this.fail(`duplicate field ${JSON.stringify(name)}`);
      if (!this.consume(':')) this.fail();
      const value = this.value();
      // An assignment to `__proto__` would set the prototype.
      if (name === '__proto__') Object.defineProperty(fields, name, { value, enumerable: true });
      else fields[name] = value;
    } while (this.consume(','));
    if (!this.consume('}')) this.fail();
    return fields;
  }

  private list(): Json {
    const items: Json[] = [];
    this.at += 1;
    if (this.consume(']')) return items;
    do items.push(this.value());
    while (this.consume(','));
    if (!this.consume(']')) this.fail();
    return items;
  }

  private string(): string {
    const start = this.at;
    if (this.text[start] !== '"') this.fail();
    let end = start;
    let slashes: number;
    do {
      end = this.text.indexOf('"', end + 1);
      if (end < 0) this.fail();
      slashes = 0;
      while (this.text[end - 1 - slashes] === '\\') slashes += 1;
    } while (slashes % 2 === 1);
    try {
      const value = JSON.parse(this.text.slice(start, end + 1));
      this.at = end + 1;
      return value;
    } catch {
      return this.fail('invalid escape or line break in the string');
    }
  }

  private number(): Json {
    const pattern = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
    pattern.lastIndex = this.at;
    const source = pattern.exec(this.text)?.[0];
    if (source === undefined) return this.fail();
    this.at += source.length;
    const value = Number(source);
    return String(value) === source ? value : new ExactNumber(source);
  }

  private literal<T>(literal: string, value: T): T {
    if (!this.text.startsWith(literal, this.at)) this.fail();
    this.at += literal.length;
    return value;
  }

  private consume(char: string): boolean {
    this.skip();
    const found = this.text[this.at] === char;
    if (found) this.at += 1;
    return found;
  }

  private skip() {
    while (' \t\n\r'.includes(this.text[this.at] ?? 'x')) this.at += 1;
  }

  private fail(problem = this.at < this.text.length ? 'unexpected character' : 'unexpected end'): never {
    const lines = this.text.slice(0, this.at).split('\n');
    throw new SyntaxError(`${problem} at line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`);
  }
}

/** Serializes a value as indented JSON, preserving every digit. */
export function printJson(value: Json, indent = ''): string {
  const inner = `${indent}  `;
  if (value instanceof ExactNumber) return value.source;
  if (Array.isArray(value)) {
    if (value.length === 0) return '[]';
    return `[\n${value.map((item) => inner + printJson(item, inner)).join(',\n')}\n${indent}]`;
  }
  if (value !== null && typeof value === 'object') {
    const fields = Object.entries(value);
    if (fields.length === 0) return '{}';
    const lines = fields.map(([name, item]) => `${inner}${JSON.stringify(name)}: ${printJson(item, inner)}`);
    return `{\n${lines.join(',\n')}\n${indent}}`;
  }
  return JSON.stringify(value);
}

/** Like `JSON.stringify`, but preserves every digit of an `ExactNumber`. */
export function stringifyJson(value: unknown): string {
  if (value instanceof ExactNumber) return value.source;
  if (Array.isArray(value)) return `[${value.map((item) => stringifyJson(item ?? null)).join()}]`;
  if (value === null || typeof value !== 'object' || value instanceof Date) return JSON.stringify(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${stringifyJson(field)}`).join()}}`;
}

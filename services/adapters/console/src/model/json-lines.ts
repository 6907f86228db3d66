/** Locates values and errors in JSON text. `JSON.parse` reports no line, and silently drops duplicate fields. */

export class LineError extends Error {
  constructor(
    readonly line: number,
    message: string,
  ) {
    super(message);
  }
}

export const pointerSegment = (name: string) => name.replaceAll('~', '~0').replaceAll('/', '~1');

/** Returns the line of each value by JSON pointer, or throws a `LineError`. */
export function jsonLines(text: string): Map<string, number> {
  const tokens = /([ \t\r\n]*)("[^"\\\n]*(?:\\.[^"\\\n]*)*"|[\w.+-]+|.|$)/sy;
  const lines = new Map<string, number>();
  let line = 1;
  let token = '';
  const advance = () => {
    const [, space = '', next = ''] = tokens.exec(text) ?? [];
    line += space.split('\n').length - 1;
    token = next;
    return true;
  };
  const accept = (expected: string) => token === expected && advance();
  const fail = (expected: string): never => {
    const found = token ? `\`${token.slice(0, 40)}\`` : 'the end of the text';
    throw new LineError(line, `invalid JSON: expected ${expected}, found ${found}`);
  };
  const scalar = () => {
    try {
      return String(JSON.parse(token));
    } catch {
      return fail('a value');
    }
  };
  const field = (parent: string) => {
    if (!token.startsWith('"')) fail('a field name in double quotes');
    const pointer = `${parent}/${pointerSegment(scalar())}`;
    if (lines.has(pointer)) throw new LineError(line, `duplicate field \`${scalar()}\`: remove one of them`);
    advance();
    return accept(':') ? pointer : fail('`:`');
  };
  const value = (pointer: string) => {
    lines.set(pointer, line);
    const end = token === '{' ? '}' : token === '[' ? ']' : undefined;
    if (!end) scalar();
    advance();
    if (!end || accept(end)) return;
    let index = 0;
    do value(end === '}' ? field(pointer) : `${pointer}/${index++}`);
    while (accept(','));
    if (!accept(end)) fail(`\`,\` or \`${end}\``);
  };
  advance();
  value('');
  if (token) fail('the end of the text');
  return lines;
}

/** Recognizes file edits and shell commands among an action's inputs. */
import type { Json } from '../api/json';
import { changesOf, type Line } from './diff';
import { type InputField, PATH_FIELDS } from './input-fields';

export interface FileEdit {
  title: string;
  /** The fields that the diff replaces. */
  names: string[];
  lines: Line[];
}

const REPLACEMENTS = [
  ['oldText', 'newText'],
  ['old_string', 'new_string'],
  ['oldString', 'newString'],
  ['old_str', 'new_str'],
] as const;

const isPatch = (value: Json): value is string =>
  typeof value === 'string' && /^(\*\*\* Begin Patch|diff --git |--- .*\r?\n\+\+\+ |@@ -\d)/.test(value);

export function fileEdit(fields: InputField[]): FileEdit | undefined {
  const text = (name: string) => {
    const value = fields.find((field) => field.name === name && !field.isDefault)?.value;
    return typeof value === 'string' ? value : undefined;
  };
  for (const names of REPLACEMENTS) {
    const [before, after] = names.map(text);
    if (before === undefined || after === undefined || before === after) continue;
    // `changesOf` ignores one final line break, which is significant in a replacement.
    const end = before.endsWith('\n') === after.endsWith('\n') ? '' : '\n';
    return {
      title: 'Replacement',
      names: [...names],
      lines: changesOf(before && before + end, after && after + end),
    };
  }
  for (const name of ['content', 'file_text']) {
    const content = text(name);
    if (content && PATH_FIELDS.some(text))
      return {
        title: 'Content to write (existing content is not shown)',
        names: [name],
        lines: changesOf('', content),
      };
  }
  for (const { name, value } of fields) {
    if (['patch', 'diff', 'input', 'command'].includes(name) && isPatch(value))
      return { title: `Patch in “${name}”`, names: [name], lines: value.split('\n').map(patchLine) };
  }
  return undefined;
}

function patchLine(text: string, at: number, lines: string[]): Line {
  const isHeader = (start: number) =>
    ['--- ', '+++ ', '@@'].every((prefix, offset) => lines[start + offset]?.startsWith(prefix));
  if (isHeader(at) || isHeader(at - 1) || !/^[-+ ]/.test(text)) return { kind: 'same', text };
  return { kind: text[0] === '+' ? 'added' : text[0] === '-' ? 'removed' : 'same', text: text.slice(1) };
}

export const isCommandField = (name: string) => ['command', 'cmd', 'script'].includes(name);

export interface Token {
  kind: 'program' | 'operator' | 'string' | 'expansion' | 'plain';
  text: string;
}

const TOKEN = /'[^']*'|"(?:\\.|[^"\\])*"|\$\(|\$\{?\w+\}?|\d?[<>]+&?|[|&;]+|\\.|[^\s'"$|&;<>()`\\]+|./gs;

/** Splits a command for highlighting, and keeps every character. Comments are not dimmed: a wrong guess would hide code. */
export function shellTokens(command: string): Token[] {
  let expectsProgram = true;
  return (command.match(TOKEN) ?? []).map((text) => {
    if (/^([|&;()`\n]|\$\(|\d?[<>])/.test(text)) {
      expectsProgram = !/[<>)]/.test(text);
      return { kind: 'operator', text };
    }
    if (/^(\s|\\\n|\w+=)/.test(text)) return { kind: 'plain', text };
    const word = expectsProgram ? 'program' : 'plain';
    expectsProgram = false;
    return { kind: /^(\$|".*[$`])/s.test(text) ? 'expansion' : /^['"]/.test(text) ? 'string' : word, text };
  });
}

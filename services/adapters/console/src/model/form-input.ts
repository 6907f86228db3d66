/** Reads what users type and upload. */

/** An error that is displayed next to the form field with this name. */
export class InvalidField extends Error {
  constructor(
    readonly field: string,
    message: string,
  ) {
    super(message);
  }
}

/** Splits a list at commas and whitespace, and removes duplicates. */
export const splitList = (text: string) => [...new Set(text.split(/[\s,]+/).filter(Boolean))];

/** Decodes UTF-8, or UTF-16 with a byte order mark, and normalizes line endings. */
export function decodeFile(bytes: Uint8Array): string {
  const encoding = { '255,254': 'utf-16le', '254,255': 'utf-16be' }[bytes.subarray(0, 2).join()] ?? 'utf-8';
  const invalid = new Error('The file is not UTF-8 text. Save it as UTF-8, and select it again.');
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw invalid;
  }
  if (text.includes('\0')) throw invalid;
  return text.replace(/\r\n?/g, '\n');
}

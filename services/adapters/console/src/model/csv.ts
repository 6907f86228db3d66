import { decimalMark, decimalText, type MoneyValue } from './money';

/** An amount becomes a decimal number without its currency, and a date becomes the reader's local time. */
export type CsvCell = string | number | Date | MoneyValue | null | undefined;

/** The cells of a row by column heading. */
export type CsvRow = Record<string, CsvCell>;

/** The maximum number of rows in an export. The file is built in memory, from one request for each page. */
export const EXPORT_ROWS_MAX = 10_000;

/** Excel's limit is 32,767 UTF-16 code units. */
const CELL_LENGTH_MAX = 16_000;

/** Without it, Excel reads the file in the system's legacy encoding. */
const BYTE_ORDER_MARK = '\uFEFF';

/**
 * The start of a formula. A spreadsheet that expects another separator ignores the quotes, so a cell can also
 * start after a separator or a line break.
 */
const FORMULA_START = /((?:^|[;,\n])(?:[^\S\n]|")*)([=+\-@＝＋－＠])/g;

/** Digits that a spreadsheet would change by reading them as a number, such as an account number. */
const FRAGILE_NUMBER = /^(0\d+|\d{12,}|\d+e\d+)$/i;

const INVISIBLE = /(?![\n\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** Formats rows as a file that Excel and LibreOffice open correctly in the reader's locale. */
export function toCsv(rows: CsvRow[], locale = globalThis.navigator?.language): string {
  const mark = decimalMark(locale);
  // Switzerland and Liechtenstein combine a decimal point with semicolons.
  const separator = mark === ',' || /-(CH|LI)\b/.test(locale ?? '') ? ';' : ',';
  const columns = [...new Set(rows.flatMap(Object.keys))];
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  const headings = columns.map((column) =>
    rows.some((row) => row[column] instanceof Date) ? `${column} (${timeZone})` : column,
  );
  const lines = [headings, ...rows.map((row) => columns.map((column) => row[column]))].map((cells) =>
    cells.map((cell) => formatCell(cell, mark)).join(separator),
  );
  return `${BYTE_ORDER_MARK}${lines.join('\r\n')}\r\n`;
}

function formatCell(cell: CsvCell, mark: string): string {
  if (cell === null || cell === undefined) return '';
  if (typeof cell === 'number') return String(cell).replace('.', mark);
  if (cell instanceof Date) return localTime(cell);
  if (typeof cell === 'object') return decimalText(cell, mark);
  const text = neutralize(cell);
  return /[",;\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** Escapes invisible characters, and inserts an apostrophe wherever a spreadsheet would not keep text as text. */
function neutralize(text: string): string {
  if (FRAGILE_NUMBER.test(text)) return `'${text}`;
  const visible = text
    .slice(0, CELL_LENGTH_MAX + 1)
    .replaceAll('\r\n', '\n')
    .replace(INVISIBLE, (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`);
  const safe = visible.replace(FORMULA_START, "$1'$2");
  const isTruncated = text.length > CELL_LENGTH_MAX || safe.length > CELL_LENGTH_MAX;
  return isTruncated ? `${safe.slice(0, CELL_LENGTH_MAX)}…` : safe;
}

/** Spreadsheets recognize this format in every locale, but not with a UTC offset. */
export function localTime(time: Date): string {
  const shifted = new Date(time.getTime() - time.getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace('T', ' ');
}

import { expect, test } from 'vitest';
import { covers } from '../src/api/event-log';
import { toCsv } from '../src/model/csv';

const cell = (text: string) => toCsv([{ A: text }], 'en-US').slice('\uFEFFA\r\n'.length, -2);

test('the separator and the decimal mark follow the locale', () => {
  const rows = [{ Payee: 'Müller; Söhne', Amount: { minor: -195_000, currency: 'EUR' }, Note: undefined }];
  expect(toCsv(rows, 'en-US')).toBe('\uFEFFPayee,Amount,Note\r\n"Müller; Söhne",-1950.00,\r\n');
  expect(toCsv(rows, 'de-DE')).toBe('\uFEFFPayee;Amount;Note\r\n"Müller; Söhne";-1950,00;\r\n');
  expect(toCsv(rows, 'de-CH')).toContain('";-1950.00;');
});

test('a formula stays text wherever a cell could start', () => {
  expect(['=1+1', ' @SUM(A1)', '＝1', 'a;=1', 'a,"-1', 'a\r\n+1', '\t=1', 'a-b'].map(cell)).toEqual([
    "'=1+1",
    " '@SUM(A1)",
    "'＝1",
    `"a;'=1"`,
    `"a,""'-1"`,
    `"a\n'+1"`,
    '\\u{9}=1',
    'a-b',
  ]);
});

test('account numbers keep their digits, and long text is cut visibly', () => {
  expect(['00123', '4111111111111111', '42'].map(cell)).toEqual(["'00123", "'4111111111111111", '42']);
  expect(cell('x'.repeat(40_000))).toMatch(/^x{16000}…$/);
});

test('a time is local, and its heading names the zone', () => {
  expect(toCsv([{ Time: new Date(2027, 0, 31, 9, 5) }], 'en-US')).toMatch(
    /^\uFEFFTime \(.+\)\r\n2027-01-31 09:05:00\r\n$/,
  );
});

test('an export of events ends only when every stream has been read', () => {
  expect(covers('v1.00-1f4.c-9', 'v1.00-ff.c-9')).toBe(true);
  expect(covers('v1.00-1f4', 'v1.00-ff.c-9')).toBe(false);
});

import { expect, test } from 'vitest';

const sheets = import.meta.glob<string>('../src/**/*.css', { query: '?raw', import: 'default', eager: true });

const SIZE = /^(var\(--text-(xs|s|m|l|xl|2xl)\)|inherit)$/;

/** Returns the font sizes that a stylesheet sets with `font-size` or with the `font` shorthand. */
function fontSizes(css: string): string[] {
  return [...css.matchAll(/(?<![\w-])font(?:-size)?:\s*(?:(?:italic|bold|[1-9]00)\s+)*([^\s;/]+)/g)].map(
    ([, size]) => size ?? '',
  );
}

test('every font size is on the type scale', () => {
  const sizes = Object.entries(sheets).flatMap(([file, css]) =>
    fontSizes(css).map((size) => ({ file, size })),
  );
  expect(sizes.length).toBeGreaterThan(0);
  expect(sizes.filter(({ size }) => !SIZE.test(size))).toEqual([]);
});

test('every size token that a stylesheet uses is defined', () => {
  const css = Object.values(sheets).join();
  const scales = /var\((--(?:text|leading|space|radius)-[\w-]+)/g;
  const used = new Set([...css.matchAll(scales)].map(([, name]) => name));
  expect([...used].filter((name) => !css.includes(`${name}:`))).toEqual([]);
});

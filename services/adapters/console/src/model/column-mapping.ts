/** Applies the column mapping of one spreadsheet to the file that replaces it. */

export interface Column {
  letter: string;
  name?: string | undefined;
}

export interface Mapping {
  /** The column's letter for each field. An empty letter leaves the field empty. */
  columns?: Record<string, string> | undefined;
  /** The fields that have the same value in every row. */
  values?: Record<string, string> | undefined;
}

/**
 * A field follows its column's heading, because the same letter could now contain something else. Fixed and empty
 * values are kept only if the file has no new column, which could contain the real ones.
 */
export function carryMapping({ columns = {}, values = {} }: Mapping, before: Column[], after: Column[]) {
  const hasNewColumn = after.some(({ name }) => !before.some((one) => one.name === name));
  const isUnchanged =
    before.length === after.length && before.every(({ name }, at) => after[at]?.name === name);
  const carried = Object.entries(columns).flatMap(([field, letter]): [string, string][] => {
    if (letter === '') return hasNewColumn ? [] : [[field, letter]];
    const heading = before.find((one) => one.letter === letter)?.name;
    const [match, ...others] = after.filter(({ name }) => heading && name === heading);
    if (match && others.length === 0) return [[field, match.letter]];
    return isUnchanged ? [[field, letter]] : [];
  });
  return { columns: Object.fromEntries(carried), values: hasNewColumn ? {} : values };
}

/** Formats a count with its noun, such as "1,200 executions". */
export const countOf = (count: number, noun: string) =>
  `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;

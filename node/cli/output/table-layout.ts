import { columnsOf, wordsOf, wrapped } from './terminal-text.ts';

type Row = readonly string[];

/** A column that is shown: its index in the rows, and the width of its cells in terminal columns. */
export interface Column {
  at: number;
  width: number;
}

/** Texts are not wrapped to less than this width, at which a line still has a few words. */
const wrappedWidthMin = 20;
/** What a border and the padding add to each column. */
const frameWidth = 3;

/** The first cell names its row, and a line break inside a colour would colour the borders. */
const mayWrap = (line: string, at: number): boolean => at > 0 && !line.includes('\u001b');

/** The lines of a cell in a column of this width. No word is cut. */
export const linesOf = (cell: string, { at, width }: Column): string[] =>
  cell.split('\n').flatMap((line) => (columnsOf(line) > width && mayWrap(line, at) ? wrapped(line, width) : line));

const widest = (texts: Iterable<string>): number =>
  Iterator.from(texts).reduce((most, text) => Math.max(most, columnsOf(text)), 0);

/**
 * Chooses the columns of a table that is at most `width` wide. Texts are wrapped at spaces, and if that is not enough,
 * the columns with the titles in `optional` are left out, in that order. Undefined if the table still does not fit.
 */
export function layOut(
  head: Row,
  rows: readonly Row[],
  width: number,
  optional: readonly string[],
): Column[] | undefined {
  const linesAt = head.map((_, at) => new Set([head, ...rows].flatMap((row) => (row[at] ?? '').split('\n'))));
  const whole = linesAt.map((lines, at) => ({ at, width: widest(lines) }));
  const excessOf = (columns: readonly Column[]): number =>
    columns.reduce((sum, column) => sum + column.width + frameWidth, 1) - width;
  if (excessOf(whole) <= 0) return whole;

  let columns = whole.map((column) => {
    const { at } = column;
    const words = [...(linesAt[at] ?? [])].flatMap((line) => (mayWrap(line, at) ? wordsOf(line) : line));
    const widthMin = Math.max(wrappedWidthMin, widest(words.map((word) => word.trimStart())));
    return { ...column, widthMin: Math.min(column.width, widthMin) };
  });
  const fits = (): boolean => excessOf(columns.map(({ at, widthMin }) => ({ at, width: widthMin }))) <= 0;
  for (const title of optional) if (!fits()) columns = columns.filter(({ at }) => head[at] !== title);
  if (!fits()) return undefined;

  for (let excess = excessOf(columns); excess > 0; excess--) {
    const shrinkable = columns.filter((column) => column.width > column.widthMin);
    shrinkable.reduce((a, b) => (b.width > a.width ? b : a)).width--;
  }
  return columns;
}

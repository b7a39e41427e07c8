import { colors } from '../output/output.ts';
import { clipped, columnsOf, printable } from '../output/terminal-text.ts';
import type { Column, Pane } from './panes.ts';
import type { PaneView } from './view.ts';

const gap = '  ';
/** Columns of texts shrink to this width before the line is cut. */
const textColumnsMin = 8;
/** Width that the last column keeps when it has something to say. */
const lastColumnsMin = 12;

let collator: Intl.Collator | undefined;

const isFromLargest = <Row>(column: Column<Row>): boolean => (column.number ?? column.rank) !== undefined;

/** Returns the rows that have all words of the filter, also in hidden columns, in the order of the view. */
export function selected<Row>({ columns }: Pane<Row>, rows: readonly Row[], view: PaneView, filter: string): Row[] {
  const words = filter.toLowerCase().split(' ').filter(Boolean);
  const texts = columns.filter(({ number }) => number === undefined);
  const found = rows.filter((row) => {
    const line = words.length === 0 ? '' : texts.map(({ text }) => text(row).toLowerCase()).join(' ');
    return words.every((word) => line.includes(word));
  });
  const column = columns.find(({ title }) => title === view.sort);
  if (column === undefined) return found;
  collator ??= new Intl.Collator('en', { numeric: true });
  const { compare } = collator;
  const size = column.number ?? column.rank;
  const order = (a: Row, b: Row): number =>
    size === undefined ? compare(column.text(a), column.text(b)) : (size(b) ?? -1) - (size(a) ?? -1);
  return found.sort((a, b) => (view.isReversed ? order(b, a) : order(a, b)));
}

/** Takes from the widest columns of texts until the table fits. The last column gets what is left. */
function fitted<Row>(columns: readonly Column<Row>[], wanted: readonly number[], width: number): number[] {
  const widths = wanted.slice(0, -1).map((each) => Math.min(each, width));
  const last = wanted.at(-1) ?? 0;
  const left = (): number => width - widths.reduce((sum, each) => sum + each + gap.length, 0);
  while (left() < Math.min(last, lastColumnsMin)) {
    const shrinkable = widths.map((each, at) => (columns[at] && isFromLargest(columns[at]) ? 0 : each));
    const widest = Math.max(...shrinkable);
    if (widest <= textColumnsMin) break;
    widths[shrinkable.indexOf(widest)] = widest - 1;
  }
  return [...widths, Math.min(last, left())];
}

/** Formats the titles and the rows as lines of at most `width` columns. Every cell passes `clipped`. */
export function tableLines<Row>(pane: Pane<Row>, rows: readonly Row[], view: PaneView, width: number): string[] {
  const columns = pane.columns.filter(({ title, from = 0 }) => width >= from || title === view.sort);
  const titles = columns.map((column) => {
    const mark = isFromLargest(column) === view.isReversed ? '▲' : '▼';
    return column.title.toUpperCase() + (column.title === view.sort ? mark : '');
  });
  const cells = rows.map((row) => columns.map(({ text }) => printable(text(row))));
  const wanted = titles.map((title, at) =>
    cells.reduce((most, line) => Math.max(most, columnsOf(line[at] ?? '')), columnsOf(title)),
  );
  const widths = fitted(columns, wanted, width);
  const lineOf = (texts: readonly string[], paint: (text: string, column: Column<Row>) => string): string => {
    const parts: string[] = [];
    let left = width;
    for (const [at, column] of columns.entries()) {
      const room = widths[at] ?? 0;
      if (room <= 0 || room > left) break;
      const text = clipped(texts[at] ?? '', room);
      const padding = ' '.repeat(room - columnsOf(text));
      parts.push(column.number === undefined ? paint(text, column) + padding : padding + paint(text, column));
      left -= room + gap.length;
    }
    return parts.join(gap).trimEnd();
  };
  const body = rows.map((row, at) =>
    lineOf(cells[at] ?? [], (text, column) => {
      const tone = column.tone?.(row);
      return tone === undefined ? text : colors[tone](text);
    }),
  );
  return [lineOf(titles, colors.bold), ...body];
}

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The folder of the repository. */
export const root = join(import.meta.dirname, '..', '..');

/** Reads a file by its path in the repository. */
export const read = (path: string): string => readFileSync(join(root, path), 'utf8');

export const code = (text: string): string => `\`${text}\``;

/** Names in code spans, with commas between them. */
export const codes = (names: readonly string[]): string => names.map(code).join(', ');

/** Text of the code, on one line. Outside code spans, Markdown would take `<node>` for HTML and `*` for emphasis. */
export const prose = (text: string): string =>
  text.replaceAll(/\s*\n\s*/g, ' ').replaceAll(/`[^`]*`|[<*]/g, (found) => (found.length === 1 ? `\\${found}` : found));

/** A description as a sentence: with a capital letter and a full stop. */
export const sentence = (text: string): string =>
  prose(text.charAt(0).toUpperCase() + text.slice(1)) + (text.endsWith('.') ? '' : '.');

/** The anchor that GitHub gives a heading. */
export const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');

/** A table whose cells are Markdown. Without rows it is empty, and `blocks` leaves it out. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  if (rows.length === 0) return '';
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [head, head.map(() => '---'), ...rows].map(line).join('\n');
}

/** Joins paragraphs, headings and tables, without the empty ones. */
export const blocks = (...parts: readonly string[]): string => parts.filter((part) => part !== '').join('\n\n');

const begin = '<!-- "npm run docs" writes the rest of this page from the code. -->';

/** The text of a page with a new generated part. The introduction above that part is written by hand, and stays. */
export function withGenerated(path: string, part: string): string {
  const text = read(path);
  const at = text.indexOf(begin);
  if (at === -1) throw new Error(`${path} lacks the line ${begin} and was not changed. Add it below the introduction.`);
  return `${text.slice(0, at)}${begin}\n\n${part}\n`;
}

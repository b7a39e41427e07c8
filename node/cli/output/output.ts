import type { Writable } from 'node:stream';
import { styleText } from 'node:util';
import { FleetError } from '../../../docker/fleet.ts';
import { CallRefused, ClusterUnreachable, CommandRefused, Unconfirmed, UsageError } from './command-error.ts';
import { type Column, layOut, linesOf } from './table-layout.ts';
import { clipped, columnsOf, printable, printableLines, wrapped } from './terminal-text.ts';

/** Output streams of a command. */
export interface Console {
  out: Writable & { isTTY?: boolean };
  err: Writable;
}

export const standardConsole: Console = { out: process.stdout, err: process.stderr };

/** Exit codes of the command line; docs/reference/conventions.md explains them. */
export const exitCodes = { ok: 0, failed: 1, usage: 2, unreachable: 3, unconfirmed: 4, interrupted: 130 };

/** Colors are for terminals only, and off for users who set NO_COLOR (no-color.org). */
const hasColors = process.stdout.isTTY === true && !process.env['NO_COLOR'];

const style =
  (format: Parameters<typeof styleText>[0]) =>
  (text: string): string =>
    hasColors ? styleText(format, text, { validateStream: false }) : text;

export const colors = {
  bold: style('bold'),
  inverse: style('inverse'),
  gray: style('gray'),
  cyan: style('cyan'),
  green: style('green'),
  yellow: style('yellow'),
  red: style('red'),
};

export const plural = (count: number, one: string, more = `${one}s`): string => `${count} ${count === 1 ? one : more}`;

/** Columns of the terminal. A file or pipe has no limit, and neither has a terminal that says 0. */
export const terminalWidth = (): number => (process.stdout.isTTY && process.stdout.columns) || Number.POSITIVE_INFINITY;

/** Makes the text of a cell printable. Only on a terminal it is cut to `columns`. */
export const brief = (text: string, columns: number): string =>
  terminalWidth() === Number.POSITIVE_INFINITY ? printable(text) : clipped(text, columns);

export interface TableOptions {
  /** The terminal's width by default. */
  width?: number;
  /** Titles of the columns that a narrow terminal can do without, the least useful one first. */
  optional?: readonly string[];
}

/**
 * Formats a table with a head and without lines between the rows. On a terminal that is too narrow for it, texts are
 * wrapped, then optional columns are left out, and at last each row becomes a paragraph. No word is ever cut.
 */
export function tableOf(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  { width = terminalWidth(), optional = [] }: TableOptions = {},
): string {
  const columns = layOut(head, rows, width, optional);
  if (columns === undefined) return rows.map((row) => paragraphOf(head, row, width)).join('\n');
  const border = (left: string, middle: string, right: string): string =>
    colors.gray(left + columns.map((column) => '─'.repeat(column.width + 2)).join(middle) + right);
  const hidden = head.filter((_, at) => !columns.some((column) => column.at === at));
  const note = hidden.length === 0 ? [] : wrapped(`A wider terminal also shows: ${hidden.join(', ')}`, width);
  return [
    border('┌', '┬', '┐'),
    rowText(head, columns, colors.bold),
    ...rows.map((row) => rowText(row, columns)),
    border('└', '┴', '┘'),
    ...note.map(colors.gray),
  ].join('\n');
}

const bar = colors.gray('│');

function rowText(row: readonly string[], columns: readonly Column[], paint = (text: string) => text): string {
  const cells = columns.map((column) => linesOf(row[column.at] ?? '', column));
  const lines = Array.from({ length: Math.max(...cells.map(({ length }) => length)) }, (_, line) => {
    const padded = columns.map(({ width }, at) => {
      const text = cells[at]?.[line] ?? '';
      return paint(text) + ' '.repeat(Math.max(0, width - columnsOf(text)));
    });
    return `${bar} ${padded.join(` ${bar} `)} ${bar}`;
  });
  return lines.join('\n');
}

/** Formats a row as its first cell and, in lines below it, the others with the titles of their columns. */
function paragraphOf(head: readonly string[], [name = '', ...cells]: readonly string[], width: number): string {
  const fields: string[] = [];
  for (const [at, cell] of cells.entries()) {
    const title = `${head[at + 1]}:`;
    // Beside the title are an indent of two, a space and a comma.
    const lines = linesOf(cell.replaceAll('\n', ' '), { at: at + 1, width: width - columnsOf(title) - 4 });
    const field = `${colors.gray(title)} ${lines.join('\n    ')}`;
    const longer = `${fields.at(-1)}, ${field}`;
    const isJoined = fields.length > 0 && !longer.includes('\n') && columnsOf(longer) < width;
    if (isJoined) fields[fields.length - 1] = longer;
    else fields.push(`  ${field}`);
  }
  return `${colors.bold(name)}\n${fields.join(',\n')}`;
}

/** Prints an object for programs or text for people. */
export function print(console: Console, json: boolean | undefined, value: unknown, text: () => string): void {
  console.out.write(json ? `${JSON.stringify(value)}\n` : `${printableLines(text())}\n`);
}

/** Error codes of a node through which the cluster as a whole cannot be reached. */
const unreachableCodes = new Set(['leaderUnknown', 'notLeader', 'notMember']);

/**
 * Prints an error to the error stream, and for programs also as an object to standard output; returns the exit code.
 * Unexpected errors are thrown again.
 */
export function printError(console: Console, json: boolean | undefined, error: unknown): number {
  const known = [CallRefused, ClusterUnreachable, CommandRefused, FleetError, Unconfirmed, UsageError].some(
    (kind) => error instanceof kind,
  );
  if (!known) throw error;
  const { message } = error as Error;
  const body = error instanceof CallRefused ? error.body : { message };
  // Programs expect one object, which may be printed already.
  const isAnswered = error instanceof CommandRefused && error.isAnswered;
  if (json && !isAnswered) console.out.write(`${JSON.stringify({ ok: false, error: body })}\n`);
  console.err.write(`${error instanceof CallRefused ? `${error.body.code}: ` : ''}${printableLines(message)}\n`);
  if (error instanceof UsageError) return exitCodes.usage;
  if (error instanceof Unconfirmed) return exitCodes.unconfirmed;
  if (error instanceof FleetError) return error.exitCode;
  if (error instanceof CommandRefused) return exitCodes.failed;
  const unreachable = error instanceof CallRefused ? unreachableCodes.has(error.body.code) : true;
  return unreachable ? exitCodes.unreachable : exitCodes.failed;
}

const megabyte = 1024 * 1024;

/** Formats a number of bytes; null means unknown. */
export function bytesText(bytes: number | null): string {
  if (bytes === null) return '?';
  if (bytes < 1024) return `${bytes} B`;
  return bytes < megabyte ? `${Math.round(bytes / 1024)} KB` : `${(bytes / megabyte).toFixed(1)} MB`;
}

/** Runs a command and prints its error; returns the exit code. Unexpected errors are thrown again. */
export async function guarded(console: Console, json: boolean | undefined, work: () => Promise<void>): Promise<number> {
  try {
    await work();
    return exitCodes.ok;
  } catch (error) {
    return printError(console, json, error);
  }
}

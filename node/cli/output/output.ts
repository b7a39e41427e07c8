import type { Writable } from 'node:stream';
import { styleText } from 'node:util';
import Table from 'cli-table3';
import { FleetError } from '../../../docker/fleet.ts';
import { CallRefused, ClusterUnreachable, CommandRefused, Unconfirmed, UsageError } from './command-error.ts';
import { columnsOf, printableLines } from './terminal-text.ts';

/** Output streams of a command. */
export interface Console {
  out: Writable & { isTTY?: boolean };
  err: Writable;
}

export const standardConsole: Console = { out: process.stdout, err: process.stderr };

/** Exit codes of the command line; docs/cli.md explains them. */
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

/**
 * Formats a table with a head and without lines between the rows. On a terminal that is too narrow for the table, each
 * row becomes a paragraph, because broken lines of a table cannot be read.
 */
export function tableOf(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  width = terminalWidth(),
): string {
  const table = new Table({
    head: head.map((title) => colors.bold(title)),
    chars: { mid: '', 'left-mid': '', 'mid-mid': '', 'right-mid': '' },
    style: { head: [], border: hasColors ? ['gray'] : [] },
  });
  for (const row of rows) table.push([...row]);
  const text = table.toString();
  const [border = ''] = text.split('\n', 1);
  return columnsOf(border) <= width ? text : rows.map((row) => paragraphOf(head, row, width)).join('\n');
}

/** Formats a row as its first cell and, in lines below it, the others with the titles of their columns. */
function paragraphOf(head: readonly string[], [name = '', ...cells]: readonly string[], width: number): string {
  const lines: string[] = [];
  for (const [at, cell] of cells.entries()) {
    const field = `${colors.gray(`${head[at + 1]}:`)} ${cell.replaceAll('\n', ' ')}`;
    const longer = `${lines.at(-1)}, ${field}`;
    // One column is left for the comma.
    if (lines.length > 0 && columnsOf(longer) < width) lines[lines.length - 1] = longer;
    else lines.push(`  ${field}`);
  }
  return `${colors.bold(name)}\n${lines.join(',\n')}`;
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

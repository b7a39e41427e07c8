import type { Command } from 'commander';
import type { RowsJson } from '../../../http/json/answers.ts';
import { pathOf } from '../../client/agent-path.ts';
import type { Session } from '../../client/session.ts';
import { whole } from '../../options/values.ts';
import { CommandRefused } from '../../output/command-error.ts';
import { bytesText, print, tableOf } from '../../output/output.ts';

export interface RowOptions {
  rows?: true;
  row?: string;
  prefix?: string;
  start?: string;
  end?: string;
  after?: string;
  reverse?: true;
  limit?: number;
}

export const rowOptionNames = [
  'rows',
  'row',
  'prefix',
  'start',
  'end',
  'after',
  'reverse',
  'limit',
] satisfies (keyof RowOptions)[];

/** Characters of a value in a table. */
const shortLengthMax = 100;

export const withRowOptions = (command: Command): Command =>
  command
    .option('--rows', 'list the rows of its store; the options below imply this')
    .option('--row <key>', 'print the value of one row; a key is a string, or JSON such as ["price",7]')
    .option('--prefix <key>', 'only the keys that begin with these parts, or with this text')
    .option('--start <key>', 'from this key on')
    .option('--end <key>', 'only the keys before this one')
    .option('--after <key>', 'continue behind the last key of the previous page')
    .option('--reverse', 'from the greatest key to the least')
    .option('--limit <n>', 'rows of a page (default: 100)', whole(1, 1_000));

export function printRows(session: Session, agent: string, { row: key, ...options }: RowOptions): Promise<void> {
  const given = Object.entries({ ...options, key, rows: undefined }).filter(([, value]) => value !== undefined);
  const query = new URLSearchParams(given.map(([name, value]): [string, string] => [name, String(value)]));
  return session.withClient(async (client, { json }) => {
    const answer = await client.get<RowsJson>(pathOf(agent, `/rows?${query}`));
    const [row] = answer.rows;
    if (key === undefined) return print(session.console, json, answer, () => rowsText(answer));
    if (row === undefined) {
      const hint = /^-?[\d.]+$/.test(key) ? ` That key is a string; the number is '[${key}]'.` : '';
      throw new CommandRefused(`${agent} has no row ${key}.${hint} --rows lists its rows.`);
    }
    print(session.console, json, answer, () =>
      row.encoding === 'base64' ? String(row.value) : JSON.stringify(row.value, null, 2),
    );
  });
}

function shortValue({ encoding, value }: RowsJson['rows'][number]): string {
  if (encoding !== 'json') return encoding === 'base64' ? '(bytes)' : '(large)';
  const text = JSON.stringify(value);
  return text.length <= shortLengthMax ? text : `${text.slice(0, shortLengthMax).toWellFormed()}…`;
}

function rowsText({ agent, rows, next, stored_bytes: storedBytes }: RowsJson): string {
  const lines = rows.map((row) => [JSON.stringify(row.key), bytesText(row.bytes), shortValue(row)]);
  const more = next === null ? '' : ` For the next page, add --after '${next.replaceAll("'", "'\\''")}'`;
  const table = rows.length === 0 ? 'No rows.' : tableOf(['key', 'size', 'value'], lines);
  return `${table}\nEach replica of ${agent} takes about ${bytesText(storedBytes)}.${more}`;
}

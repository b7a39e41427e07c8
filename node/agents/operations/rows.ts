import { Type } from 'typebox';
import type { FromHost } from '../../kernel/interface/views.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { between, flag, list, number, omittable, optional, text, typed } from '../../kernel/schema.ts';
import { noRows, rowsUnder } from '../../lib/rows/rows.ts';
import type { Instance } from '../hosting/instance.ts';
import { type Page, pagesOf } from '../hosting/store-calls.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import { spaces } from '../model/row-spaces.ts';
import { queryOf, queryOfKey, type RowsQuery, type StoreKey, storeLimits, storeRowOf } from '../model/store-rows.ts';
import { agentUrl, atHost, provisional, siteErrors } from './fields.ts';

const limitDefault = 100;
const limitMax = 1_000;

/** Each byte of a key may be an escape of JSON. */
const keyField = (description: string) =>
  optional(Type.String({ maxLength: 8 * storeLimits.keyBytesMax, description }));

const rowsFields = {
  key: keyField('only this row, with its value whatever its size'),
  prefix: keyField('a list: the keys that begin with these parts; a string: those whose first part begins with it'),
  start: keyField('the least key'),
  end: keyField('the least key that is left out'),
  after: keyField('the `next` of the previous page'),
  reverse: optional(flag('from the greatest key to the least')),
  limit: optional(between(1, limitMax, `${limitDefault} when omitted`)),
};

type RowsAsked = Type.Static<Type.TObject<typeof rowsFields>>;

export interface ShownRow {
  key: StoreKey;
  isBytes: boolean;
  size: number;
  /** Left out of a list if it is large. */
  bytes?: Uint8Array | undefined;
}

export interface ShownRows {
  sequence: number;
  storedBytes: number;
  rows: ShownRow[];
  hasMore: boolean;
}

const RowsAnswer = Type.Object({
  agent: text(),
  node: text("name of the agent's host"),
  ...provisional,
  sequence: number('the step after which the rows were read'),
  storedBytes: number('about the size of a replica on disk: all rows, the state, and the ids and results of tasks'),
  next: optional(text('`after` for the next page; `null` on the last one')),
  rows: list(
    Type.Object({
      key: Type.Unknown({ description: 'a string, or a list of strings and numbers' }),
      bytes: number('size of the value'),
      encoding: Type.Enum(['json', 'base64', 'omitted'], {
        description: '`base64`: the value is bytes; `omitted`: it is too large for a list, and `key` returns it',
      }),
      value: omittable(Type.Unknown()),
    }),
    'in the order of their keys',
  ),
});

function keyIn(name: string, text: string | undefined): unknown {
  if (text === undefined || !/^["[]/.test(text)) return text;
  try {
    return JSON.parse(text);
  } catch {
    throw new TypeError(`${name} begins with [ or " but is no JSON. Write a tuple as ["price",7]`);
  }
}

/** Throws an error whose message names the field. */
function queryIn({ key, prefix, start, end, after, reverse, limit = limitDefault }: RowsAsked): RowsQuery {
  const keys = Object.entries({ prefix, start, end, after }).filter(([, text]) => text !== undefined);
  if (key === undefined)
    return queryOf({ ...Object.fromEntries(keys.map(([name, text]) => [name, keyIn(name, text)])), reverse, limit });
  if (keys.length > 0) throw new TypeError('key excludes prefix, start, end and after');
  return queryOfKey(keyIn('key', key));
}

export const rowsOperation = defineOperation({
  kind: 'call',
  runsOn: 'host',
  input: { ...atHost, ...rowsFields },
  rule(asked) {
    try {
      return void queryIn(asked);
    } catch (error) {
      return `range: ${(error as Error).message}`;
    }
  },
  output: typed<FromHost & ShownRows>(),
  route: {
    method: 'GET',
    url: `${agentUrl}/rows`,
    summary: "Lists the rows of an agent's store, or returns one",
    description:
      'A key that begins with `[` or `"` is read as JSON, such as `["price",7]`, and any other as a string. Each page is ' +
      `linearizable by itself, and ends early at ${storeLimits.pageBytes / 1024} KiB. Built-in agents, such as those of ` +
      'flows, have no store, and so no rows.',
    query: ['key', 'prefix', 'start', 'end', 'after', 'reverse', 'limit'],
    isQueryClosed: true,
    answer: RowsAnswer,
    errors: ['agentUnknown', 'agentNotReady', ...siteErrors],
    defaults: { ttlMs: 10_000 },
  },
});

/** Reads a page of the newest step, which may not be durable yet. */
export function pageOfRows({ assignment, history, replication }: Instance, asked: RowsAsked): ShownRows {
  const rows = nodeCodeOf(assignment.source) === undefined ? rowsUnder(history.rows, spaces.own) : noRows;
  const query = queryIn(asked);
  // One row beyond the limit tells whether there is a next page.
  const [page] = pagesOf(rows, [{ ...query, limit: query.limit + 1 }]) as [Page];
  const shown = page.rows.slice(0, query.limit).map((row): ShownRow => {
    const { key, isBytes, bytes } = storeRowOf(row);
    const isShown = asked.key !== undefined || bytes.length <= storeLimits.pageBytes;
    return { key, isBytes, size: bytes.length, ...(isShown && { bytes: bytes.slice() }) };
  });
  const hasMore = page.hasMore || page.rows.length > query.limit;
  return { sequence: history.sequence, storedBytes: replication.stateBytes, rows: shown, hasMore };
}

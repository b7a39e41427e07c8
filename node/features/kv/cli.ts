import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { type Command, Option } from 'commander';
import { partOf } from '../../cli/client/agent-path.ts';
import type { Client } from '../../cli/client/client.ts';
import { callRoute, queryText } from '../../cli/client/declared-routes.ts';
import type { Session } from '../../cli/client/session.ts';
import { whole } from '../../cli/options/values.ts';
import { UsageError } from '../../cli/output/command-error.ts';
import { print, tableOf } from '../../cli/output/output.ts';
import type { AnswerOf } from '../../http/json/route-types.ts';
import type { Results } from '../../kernel/interface/operation.ts';

const indexMax = 999_999_999_999_999;
/** Limit for pages, enough for ten times as many keys as the cluster accepts. */
const pagesMax = 100;
const lineFeed = 0x0a;

type Listed = AnswerOf<'GET /api/v1/kv'>['keys'][number];

/** Throws `UsageError` for a key whose slashes a URL would lose. */
function checked(key: string): string {
  if (key === '' || !key.split('/').includes('')) return key;
  throw new UsageError(
    `"${key}" cannot be a name of a key: a part between slashes is empty. No request was sent. Leave out slashes at the beginning and the end.`,
  );
}

const pathOf = (key: string, query: Parameters<typeof queryText>[0]): string =>
  `/${checked(key).split('/').map(partOf).join('/')}${queryText(query)}`;

/** Registers `conclave kv`, the commands for keys and values. */
export function registerKvCommands(program: Command, session: Session): void {
  const kv = program
    .command('kv')
    .helpGroup('Keys and values:')
    .description('store small values that operators and programs share')
    .addHelpText(
      'after',
      '\nExamples:\n  conclave kv put config/limit 100\n  conclave kv get config/limit\n  conclave kv list config/\n' +
        '  conclave kv put jobs/leader me --if-index 0      # only if nobody was first',
    );
  registerReads(kv, session);
  registerWrites(kv, session);
}

function registerReads(kv: Command, session: Session): void {
  const { console } = session;
  kv.command('get')
    .argument('<key>')
    .description('print a value')
    .addOption(
      new Option('--consistency <how>', 'how up to date the answer must be')
        .choices(['linearizable', 'leader', 'stale'])
        .default('linearizable'),
    )
    .action((key: string, { consistency }: { consistency: string }) =>
      session.withClient(async (client, { json }) => {
        const { bytes, header } = await client.kv('GET', pathOf(key, { consistency }));
        const index = Number(header('conclave-index'));
        if (json) return print(console, json, { key, index, ...textOrBase64(bytes) }, () => '');
        // The bytes are printed unchanged, because the output may go to a file.
        console.out.write(bytes);
        // On a terminal, the prompt of the shell would stand beside the value.
        if (console.out.isTTY && bytes.at(-1) !== lineFeed) console.out.write('\n');
      }),
    );
  kv.command('list')
    .argument('[prefix]', 'prefix of the keys', '')
    .description('list the keys')
    .action((prefix: string) =>
      session.withClient(async (client, { json }) => {
        const keys = await listAll(client, prefix);
        const rows = keys.map(({ key, index, bytes }) => [key, String(index), String(bytes)]);
        const noKeys = prefix === '' ? 'No keys.' : `No key begins with "${prefix}".`;
        print(console, json, { keys }, () => (rows.length === 0 ? noKeys : tableOf(['key', 'index', 'bytes'], rows)));
      }),
    );
}

function registerWrites(kv: Command, session: Session): void {
  const { console } = session;
  const condition = [
    '--if-index <index>',
    'write only if the key was last changed at this index; 0: only if it does not exist',
  ] as const;
  kv.command('put')
    .argument('<key>')
    .argument('[value]', 'the value, unless it comes from a file')
    .description('write a value of at most 64 KiB')
    .option('--file <path>', 'read the value from a file; - for standard input')
    .option(...condition, whole(0, indexMax))
    .addHelpText(
      'after',
      '\nExamples:\n  conclave kv put config/limit 100\n  conclave kv put config/rules --file rules.json',
    )
    .action((key: string, value: string | undefined, { file, ifIndex }: { file?: string; ifIndex?: number }) =>
      session.withClient(async (client, { json }) => {
        const body = await readValue(value, file);
        const path = pathOf(key, { 'if-index': ifIndex });
        const answer = JSON.parse(String((await client.kv('PUT', path, body)).bytes)) as Results['kvPut'];
        print(console, json, answer, () => `${answer.key} is written at index ${answer.index}.`);
      }),
    );
  kv.command('delete')
    .argument('<key>')
    .description('delete a key')
    .option(...condition, whole(0, indexMax))
    .action((key: string, { ifIndex }: { ifIndex?: number }) =>
      session.withClient(async (client, { json }) => {
        const answer = await callRoute(client, 'DELETE /api/v1/kv/*', {
          path: [checked(key)],
          query: { 'if-index': ifIndex },
        });
        print(console, json, answer, () => (answer.deleted ? `${key} is deleted.` : `There is no key ${key}.`));
      }),
    );
}

async function listAll(client: Client, prefix: string): Promise<Listed[]> {
  const keys: Listed[] = [];
  let after: string | undefined;
  for (let page = 0; page < pagesMax; page++) {
    const { keys: more, next } = await callRoute(client, 'GET /api/v1/kv', { query: { prefix, after } });
    keys.push(...more);
    if (next === null) break;
    after = next;
  }
  return keys;
}

/** Returns the value to write. Throws `UsageError` when there is not exactly one value, or its file cannot be read. */
async function readValue(value: string | undefined, file: string | undefined): Promise<Uint8Array> {
  if ((value === undefined) === (file === undefined)) {
    throw new UsageError('Give the value either as an argument or with "--file". Nothing was sent.');
  }
  if (value !== undefined) return Buffer.from(value);
  try {
    return file === '-' ? await buffer(process.stdin) : await readFile(file ?? '');
  } catch (error) {
    throw new UsageError(`The file cannot be read: ${(error as Error).message}. Nothing was sent.`);
  }
}

function textOrBase64(bytes: Buffer): { encoding: 'utf8' | 'base64'; value: string } {
  const text = bytes.toString('utf8');
  const isText = Buffer.from(text).equals(bytes);
  return isText ? { encoding: 'utf8', value: text } : { encoding: 'base64', value: bytes.toString('base64') };
}

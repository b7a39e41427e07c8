import { execFileSync } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { expect, test } from 'vitest';
import { openStore } from '../../node/host/store/store.ts';
import { headKey } from '../../node/store/ledger.ts';
import { recordVersion } from '../../node/store/record.ts';

/** The byte by which every release decides whether it opens a store. */
async function versionOf(directory: string): Promise<number | undefined> {
  await using database = new Level<string, Buffer>(directory, {
    valueEncoding: 'buffer',
    compression: false,
  } as object);
  return (await database.get(headKey))?.[0];
}

test('a store of eefb72b7 stays its own until the first batch, which shuts it out and changes no other record', async () => {
  await using scratch = await mkdtempDisposable(join(tmpdir(), 'conclave-store-'));
  execFileSync('tar', [
    '-xzf',
    join(import.meta.dirname, '../cluster/releases/eefb72b7/site.tar.gz'),
    '-C',
    scratch.path,
  ]);
  const directory = join(scratch.path, 'site/nodes/node-1/data/store');
  const read = await openStore(directory);
  const records = await read.load();
  await read.close();
  expect(await versionOf(directory)).toBe(2);

  const written = await openStore(directory);
  await written.write([{ key: 'new', value: Uint8Array.of(1) }]);
  await written.close();
  expect(await versionOf(directory)).toBe(recordVersion);

  const migrated = await openStore(directory);
  expect(await migrated.load()).toEqual(records.set('new', Uint8Array.of(1)));
  await migrated.close();
});

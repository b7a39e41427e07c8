import { mkdir, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { loadIdentity } from '../../../node/host/network/identity.ts';
import * as durableFile from '../../../node/host/store/durable-file.ts';
import { type DiskInit, noteRefusal, openDisk } from '../../../node/host/store/quarantine.ts';
import { StoreDamaged, StoreOutdated, StoreUnavailable } from '../../../node/host/store/store-errors.ts';
import { headKey } from '../../../node/store/ledger.ts';

const made: string[] = [];
afterEach(async () => {
  for (const directory of made.splice(0)) await rm(directory, { recursive: true, force: true });
});

async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-disk-'));
  made.push(directory);
  return directory;
}

/** Opens and closes the store; returns what the node would have started with. */
async function start(dataDirectory: string, init: Partial<DiskInit> = {}) {
  const { store, identity, rejoin } = await openDisk({ dataDirectory, rejoins: true, canJoin: true, ...init });
  const records = await store.load();
  await store.write([{ key: 'meta/boot', value: Buffer.from(String(records.size)) }]);
  await store.close();
  return { id: identity.publicKey.toString(), keys: [...records.keys()], rejoin };
}

async function damage(dataDirectory: string): Promise<void> {
  const store = join(dataDirectory, 'store');
  const log = join(store, (await readdir(store)).find((file) => file.endsWith('.log')) ?? '');
  const bytes = await readFile(log);
  bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] ?? 0) ^ 4;
  await writeFile(log, bytes);
}

const asideIn = async (directory: string): Promise<string[]> =>
  (await readdir(directory)).filter((name) => name.startsWith('store.damaged-')).sort();

test.each<[string, (directory: string) => Promise<unknown>]>([
  ['the loss of the store', (directory) => rm(join(directory, 'store'), { recursive: true })],
  ['the loss of the identity', (directory) => rm(join(directory, 'identity.key'))],
  [
    'damage in a directory that has none yet',
    (directory) => rm(join(directory, 'host.key')).then(() => damage(directory)),
  ],
])('the first identity is the host key after %s', async (_, harm) => {
  const dataDirectory = await newDirectory();
  const { id } = await start(dataDirectory);
  await harm(dataDirectory);
  const { store, identity, hostKey } = await openDisk({ dataDirectory, rejoins: true, canJoin: true });
  await store.close();
  expect([identity, hostKey].map(({ publicKey }) => publicKey.toString() === id)).toEqual([false, true]);
});

describe('a node whose store is intact', () => {
  test('the node keeps its identity', async () => {
    const directory = await newDirectory();
    const first = await start(directory);
    expect(first.rejoin).toBeUndefined();
    expect(await start(directory)).toEqual({ id: first.id, keys: ['meta/boot'], rejoin: undefined });
    expect((await readdir(directory)).sort()).toEqual(['host.key', 'identity.key', 'store']);
  });
});

describe('a node that was killed while it created its store', () => {
  test('the node starts as if nothing had happened, and may found a cluster', async () => {
    const directory = await newDirectory();
    await mkdir(join(directory, 'store'));
    for (const file of ['LOCK', 'LOG', 'MANIFEST-000001', '000001.dbtmp'])
      await writeFile(join(directory, 'store', file), '');
    const { id, keys, rejoin } = await start(directory);
    expect([keys, rejoin]).toEqual([[], undefined]);
    expect(await start(directory)).toMatchObject({ id, keys: ['meta/boot'] });
  });
});

describe('a node whose store is damaged', () => {
  test('the node starts under another id, with the damaged store kept', async () => {
    const directory = await newDirectory();
    const { id } = await start(directory);
    await damage(directory);
    const after = await start(directory);
    expect(after.id).not.toBe(id);
    expect(after.keys).toEqual([]);
    expect(after.rejoin?.reason).toMatch(/\.log: the checksum at byte \d+ is wrong/);
    expect(after.rejoin?.text).toMatch(/was damaged.*set aside as.*joins as a new member.*neither votes nor leads/);
    const [aside = ''] = await asideIn(directory);
    expect(after.rejoin?.aside).toBe(join(directory, aside));
    expect(await readdir(join(directory, aside))).toEqual(expect.arrayContaining(['CURRENT', 'identity.key']));
    expect((await readdir(directory)).sort()).toEqual(['host.key', 'identity.key', 'rejoining', 'store', aside].sort());
  });

  test('the node remembers that across starts until it is a member again', async () => {
    const directory = await newDirectory();
    await start(directory);
    await damage(directory);
    const { id } = await start(directory);
    const again = await start(directory);
    expect(again).toMatchObject({ id, rejoin: { reason: expect.stringMatching(/checksum/) } });
    await writeFile(join(directory, 'rejoining'), 'garbage');
    expect((await start(directory)).rejoin).toBeDefined();
    await again.rejoin?.done();
    expect(await start(directory)).toMatchObject({ id, rejoin: undefined });
  });

  test('the node keeps the last three damaged stores', async () => {
    const directory = await newDirectory();
    const seen: string[] = [];
    for (let time = 0; time < 5; time++) {
      await start(directory);
      await damage(directory);
      await start(directory);
      seen.push(...(await asideIn(directory)).filter((name) => !seen.includes(name)));
    }
    expect(seen).toHaveLength(5);
    expect(await asideIn(directory)).toEqual(seen.slice(-3));
  });

  test('the node completes an interrupted replacement of its store', async () => {
    const directory = await newDirectory();
    const { id } = await start(directory);
    await damage(directory);
    await writeFile(join(directory, 'rejoining'), '{"reason":"before"}\n');
    await rename(join(directory, 'identity.key'), join(directory, 'store', 'identity.key'));
    const after = await start(directory);
    expect(after.id).not.toBe(id);
    expect(after.rejoin?.reason).toMatch(/checksum/);
    const [aside = ''] = await asideIn(directory);
    expect(await readdir(join(directory, aside))).toContain('identity.key');
  });

  test.each([
    ['that is not wanted', { rejoins: false }, /damaged.*Nothing was changed\. Remove this node's data directory/],
    [
      'there is nobody to join',
      { canJoin: false },
      /damaged.*Nothing was changed\. CONCLAVE_JOIN names no node.*Set it/,
    ],
  ])('the node stops if %s, and changes nothing', async (_, init, message) => {
    const directory = await newDirectory();
    await start(directory);
    await damage(directory);
    const before = await readdir(directory);
    const error: unknown = await start(directory, init).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(StoreDamaged);
    expect(String(error)).toMatch(message);
    expect(await readdir(directory)).toEqual(before);
  });
});

describe('a node whose store is missing', () => {
  test('the node gets a new identity', async () => {
    const directory = await newDirectory();
    const { id } = await start(directory);
    await rm(join(directory, 'store'), { recursive: true });
    await expect(start(directory, { rejoins: false })).rejects.toThrow(/it is gone, but this node had one/);
    const after = await start(directory);
    expect(after.id).not.toBe(id);
    expect(after.rejoin?.reason).toMatch(/it is gone/);
  });
});

describe('a node whose identity is missing', () => {
  test('the node stops if damage stops it, and goes on when the file is back', async () => {
    const directory = await newDirectory();
    const { id } = await start(directory);
    await rename(join(directory, 'identity.key'), join(directory, 'kept'));
    await expect(start(directory, { rejoins: false })).rejects.toThrow(/damaged: its identity.key is gone/);
    await rename(join(directory, 'kept'), join(directory, 'identity.key'));
    expect(await start(directory)).toEqual({ id, keys: ['meta/boot'], rejoin: undefined });
  });

  test('the node does not use its store under a new id', async () => {
    const directory = await newDirectory();
    await start(directory);
    await rm(join(directory, 'identity.key'));
    expect(await start(directory)).toMatchObject({ keys: [], rejoin: { reason: 'its identity.key is gone' } });
  });

  test('a first start that ended between its store and its identity has left no damage', async () => {
    const directory = await newDirectory();
    const { store } = await openDisk({ dataDirectory: directory, rejoins: false, canJoin: false });
    await store.close();
    await rm(join(directory, 'identity.key'));
    expect((await start(directory, { rejoins: false })).rejoin).toBeUndefined();
  });

  test('a new identity is durable before the store is written, also that of an invited node', async () => {
    const [first, invitedIn, invited] = [await newDirectory(), await newDirectory(), await newDirectory()];
    const sync = vi.spyOn(durableFile, 'syncDirectory');
    onTestFinished(() => sync.mockRestore());
    await start(first);
    await loadIdentity(invitedIn);
    await start(invited, { invitedIn });
    expect(new Set(sync.mock.calls.flat())).toEqual(new Set([first, invitedIn, invited]));
  });
});

describe('a store that cannot be read', () => {
  test('an unreadable store is not damaged: it stays, and so does the identity', async () => {
    const directory = await newDirectory();
    await start(directory);
    const current = join(directory, 'store', 'CURRENT');
    await rename(current, `${current}.kept`);
    await mkdir(current);
    await expect(start(directory)).rejects.toThrow(StoreUnavailable);
    await rm(current, { recursive: true });
    await rename(`${current}.kept`, current);
    expect((await start(directory)).rejoin).toBeUndefined();
  });
});

describe('a store of another version', () => {
  test('a store of another version is not damaged: it stays, and so does the identity', async () => {
    const directory = await newDirectory();
    const old = new Level<string, Buffer>(join(directory, 'store'), {
      valueEncoding: 'buffer',
      compression: false,
    } as object);
    await old.put(headKey, Buffer.from([4, 0, 0, 0, 0, 49]));
    await old.close();
    await expect(start(directory)).rejects.toThrow(StoreOutdated);
    expect(await readdir(directory)).toEqual(['store']);
  });
});

describe('a request to rejoin', () => {
  test('quarantines a refused store once, also where damage would stop the node', async () => {
    const directory = await newDirectory();
    const before = await start(directory);
    await noteRefusal(directory, 'an older copy');
    expect((await start(directory)).id).toBe(before.id);
    await writeFile(join(directory, 'rejoin'), '');
    const after = await start(directory, { rejoins: false });
    expect(after).toMatchObject({ keys: [], rejoin: { reason: 'it is an older copy' } });
    expect(after.id).not.toBe(before.id);
    expect((await start(directory)).id).toBe(after.id);
    expect(await asideIn(directory)).toHaveLength(1);
  });

  test('leaves a store that nobody has refused', async () => {
    const directory = await newDirectory();
    const before = await start(directory);
    await writeFile(join(directory, 'rejoin'), '');
    expect(await start(directory)).toMatchObject({ id: before.id, keys: ['meta/boot'] });
    expect(await readdir(directory)).not.toContain('rejoin');
  });
});

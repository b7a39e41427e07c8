import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { readManifest } from '../../../node/host/store/level-files.ts';
import { openStore } from '../../../node/host/store/store.ts';
import {
  isCorruption,
  StoreBusy,
  StoreDamaged,
  StoreUnavailable,
  storeExitCode,
} from '../../../node/host/store/store-errors.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { readLog } from '../../../node/store/level-log.ts';
import { Random } from '../../../sim/engine/random.ts';

const made: string[] = [];
afterEach(async () => {
  for (const directory of made.splice(0)) await rm(directory, { recursive: true, force: true });
});

async function newDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-store-'));
  made.push(directory);
  return join(directory, 'store');
}

const put = (key: string, text: string): Write => ({ key, value: Buffer.from(text) });
const del = (key: string): Write => ({ key, value: undefined });

async function contents(directory: string): Promise<Record<string, string>> {
  const store = await openStore(directory);
  try {
    return Object.fromEntries([...(await store.load())].map(([key, value]) => [key, Buffer.from(value).toString()]));
  } finally {
    await store.close();
  }
}

/** A store with tables, a log and a manifest of several edits, and its content. */
async function populated(): Promise<{ directory: string; expected: Record<string, string> }> {
  const directory = await newDirectory();
  const expected: Record<string, string> = {};
  for (let opening = 0; opening < 3; opening++) {
    const store = await openStore(directory, { writeBufferBytes: 32 * 1024 });
    await store.load();
    for (let batch = 0; batch < 40; batch++) {
      const writes: Write[] = [];
      for (let record = 0; record < 8; record++) {
        const key = `entry/${String((opening * 40 + batch) * 8 + record).padStart(8, '0')}`;
        const text = `${key} `.repeat(8);
        writes.push(put(key, text));
        expected[key] = text;
      }
      writes.push(put('hard', `term ${opening}-${batch}`));
      expected['hard'] = `term ${opening}-${batch}`;
      await store.write(writes);
    }
    await store.close();
  }
  return { directory, expected };
}

/** Files whose loss or change means missing records. The mark is not one of them, as it only helps to detect a loss. */
const isData = (file: string): boolean => !/^(LOCK|LOG|LOG\.old|mark)$/.test(file);

test('a lock that cannot be opened is not reported as another node, nor an invalid path as damage', async () => {
  const directory = await newDirectory();
  await (await openStore(directory)).close();
  await rm(join(directory, 'LOCK'));
  await mkdir(join(directory, 'LOCK'));
  await expect(openStore(directory)).rejects.toThrow(StoreUnavailable);
  expect(isCorruption('Database failed to open: IO error: /data/Corruption/x: Permission denied')).toBe(false);
  expect(isCorruption('Database failed to open: Corruption: bad block')).toBe(true);
});

describe('the store', () => {
  test('records survive a restart, and deleted ones do not return', async () => {
    const directory = await newDirectory();
    const store = await openStore(directory);
    await store.write([put('a', '1'), put('b', '2')]);
    await store.write([put('a', '3'), del('b'), put('c', '')]);
    await store.close();
    expect(await contents(directory)).toEqual({ a: '3', c: '' });
  });

  test('the manifest of the database is renewed before it grows without limit, and nothing is lost', async () => {
    const directory = await newDirectory();
    const store = await openStore(directory, { reopenAfterBytes: 10_000 });
    const lists = new Set<string>();
    for (let batch = 0; batch < 40; batch++) {
      await Promise.all([store.write([put(`a${batch}`, 'x'.repeat(1_000))]), store.write([put('b', String(batch))])]);
      for (const file of await readdir(directory)) if (file.startsWith('MANIFEST')) lists.add(file);
    }
    await store.close();
    expect(lists.size).toBeGreaterThan(3);
    const found = await contents(directory);
    expect([Object.keys(found).length, found['b'], found['a39']]).toEqual([41, '39', 'x'.repeat(1_000)]);
  });

  test('concurrent writes are applied in the order of the calls', async () => {
    const directory = await newDirectory();
    const store = await openStore(directory);
    await Promise.all(Array.from({ length: 200 }, (_, n) => store.write([put('n', String(n))])));
    await store.close();
    expect(await contents(directory)).toEqual({ n: '199' });
  });

  test('a second process is refused while a first one uses the store', async () => {
    const directory = await newDirectory();
    const store = await openStore(directory);
    await expect(openStore(directory)).rejects.toThrow(StoreBusy);
    await store.close();
  });

  test('a flipped bit never gives missing or changed records', { timeout: 120_000 }, async () => {
    const { directory, expected } = await populated();
    const files = (await readdir(directory)).filter(isData);
    expect(files.some((file) => file.endsWith('.ldb'))).toBe(true);
    expect(files.some((file) => file.endsWith('.log'))).toBe(true);
    const originals = new Map<string, Buffer>();
    for (const file of files) originals.set(file, await readFile(join(directory, file)));
    const random = new Random('flips');
    const sizes = [...originals].filter(([, bytes]) => bytes.length > 0);
    let found = 0;
    for (let flip = 0; flip < 150; flip++) {
      // A few bytes of every kind of file first, then any.
      const [file, original] =
        flip < 60 ? random.pick(sizes) : random.pick(sizes.filter(([, { length }]) => length > 200));
      const damaged = Buffer.from(original);
      const at = random.below(damaged.length);
      damaged[at] = (damaged[at] ?? 0) ^ (1 << random.below(8));
      await writeFile(join(directory, file), damaged);
      const outcome = await contents(directory).catch((error: unknown) => error);
      if (outcome instanceof Error) {
        expect(outcome, `${file} at ${at}: ${outcome.message}`).toBeInstanceOf(StoreDamaged);
        found += 1;
      } else expect(outcome, `${file} at ${at}`).toEqual(expected);
      for (const left of (await readdir(directory)).filter(isData)) await rm(join(directory, left), { force: true });
      for (const [name, bytes] of originals) await writeFile(join(directory, name), bytes);
    }
    // Files that a compaction has just replaced may still exist, and their damage is harmless.
    expect(found).toBeGreaterThan(75);
  });

  test('the message about damage says what to do', async () => {
    const { directory } = await populated();
    const log = (await readdir(directory)).find((file) => file.endsWith('.log')) ?? '';
    const bytes = await readFile(join(directory, log));
    bytes[20] = (bytes[20] ?? 0) ^ 1;
    await writeFile(join(directory, log), bytes);
    const error: unknown = await openStore(directory).catch((thrown: unknown) => thrown);
    expect(String(error)).toMatch(/damaged.*Nothing was changed.*Remove this node's data directory/);
    expect(storeExitCode(error)).toBe(65);
  });

  test('a missing table or log is detected', async () => {
    for (const ending of ['.ldb', '.log']) {
      const { directory } = await populated();
      // A compaction that ends as the store closes leaves files behind whose records are in others.
      const current = (await readFile(join(directory, 'CURRENT'), 'latin1')).trim();
      const { tables, logNumber } = readManifest(readLog(await readFile(join(directory, current))));
      const number = ending === '.ldb' ? Math.min(...tables.keys()) : logNumber;
      const file = `${String(number).padStart(6, '0')}${ending}`;
      await rm(join(directory, file));
      await expect(openStore(directory), file).rejects.toThrow(StoreDamaged);
    }
  });
});

test('a long batch is one batch, although the event loop turns while it is put together', async () => {
  const directory = await newDirectory();
  const store = await openStore(directory);
  const names = Array.from({ length: 6_000 }, (_, n) => `entry/${n}`);
  let turns = 0;
  const turnsAtWrites = new Set<number>();
  const counted = (key: string): Write => ({
    key,
    get value() {
      turnsAtWrites.add(turns);
      return undefined;
    },
  });
  let next = setImmediate(function count() {
    turns += 1;
    next = setImmediate(count);
  });
  await store.write([...names.map((key) => put(key, 'x')), ...names.slice(1).map(counted), put('last', 'y')]);
  clearImmediate(next);
  expect(turnsAtWrites.size).toBe(2);
  expect(store.batch).toBe(1);
  await store.close();
  expect(await contents(directory)).toEqual({ 'entry/0': 'x', last: 'y' });
});

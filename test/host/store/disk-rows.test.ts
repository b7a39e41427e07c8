import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, onTestFinished, test } from 'vitest';
import { DiskRows } from '../../../node/host/store/disk-rows.ts';
import { openStore } from '../../../node/host/store/store.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, RowsDamaged, type RowWriter } from '../../../node/lib/rows/rows.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';

const writer = new URL('../../../node/host/store/rows-writer.ts', import.meta.url);
const position = { epoch: 1, sequence: 2, checksum: 3 };
const keyOf = (n: number): string => `row ${(n * 7_919) % 10_007}`;

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'conclave-rows-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

function write(rows: DiskRows, table: string, fill: (to: RowWriter) => void) {
  const overlay = new Overlay();
  if (rows.head(table) === undefined) overlay.deleteRange(allKeys);
  fill(overlay);
  return rows.write([{ table, batches: [overlay.batch()], position }]);
}

/** The files that contain a text. One that vanishes meanwhile has none. */
function filesWith(directory: string, text: string): string[] {
  return readdirSync(directory).filter((name) => {
    try {
      // Closing another handle of these would drop this process's locks on them.
      return !/^LOCK$|-shm$/.test(name) && readFileSync(join(directory, name)).includes(text);
    } catch {
      return false;
    }
  });
}

describe('rows on disk', () => {
  test('are there after a restart, and a snapshot does not see later writes', async () => {
    const directory = newDirectory();
    const first = new DiskRows(directory, writer);
    await write(first, 'a', (to) => to.put('k', toBytes('old')));
    const snapshot = first.snapshot();
    await write(first, 'a', (to) => to.put('k', toBytes('new')));
    expect(fromBytes(snapshot.rows('a').get('k') as Uint8Array)).toBe('old');
    snapshot.close();
    await first.close();
    const second = new DiskRows(directory, writer);
    expect([second.tables(), second.head('a')?.position]).toEqual([['a'], position]);
    expect(fromBytes(second.rows('a').get('k') as Uint8Array)).toBe('new');
    await second.close();
  });

  test('have a write-ahead log that grows under a snapshot, and is emptied after it without another write', async () => {
    const directory = newDirectory();
    const rows = new DiskRows(directory, writer, 20);
    const logBytes = (): number => statSync(join(directory, 'rows.sqlite-wal')).size;
    const overwrite = (byte: number) => write(rows, 'a', (to) => to.put('k', new Uint8Array(1_000_000).fill(byte)));
    await overwrite(0);
    const snapshot = rows.snapshot();
    for (let byte = 1; byte <= 8; byte++) await overwrite(byte);
    expect([snapshot.rows('a').get('k')?.[0], logBytes() > 8_000_000]).toEqual([0, true]);
    snapshot.close();
    await expect.poll(logBytes, { timeout: 10_000 }).toBe(0);
    await rows.close();
  });

  test('leave the files when they are deleted, one by one or with their table, and the file shrinks', async () => {
    const directory = newDirectory();
    const rows = new DiskRows(directory, writer, 20);
    const valueOf = (word: string, n: number): Uint8Array => toBytes(word.repeat(n % 50 === 0 ? 3_000 : 1 + (n % 40)));
    for (let from = 0; from < 6_000; from += 500) {
      const numbers = Array.from({ length: 500 }, (_, at) => from + at);
      await write(rows, 'gone', (to) => numbers.map((n) => to.put(keyOf(n), valueOf('of a deleted agent', n))));
      await write(rows, 'a', (to) =>
        numbers.map((n) => to.put(keyOf(n), valueOf(n % 3 === 0 ? 'stays' : 'a deleted row', n))),
      );
    }
    expect(filesWith(directory, 'a deleted row')).not.toEqual([]);
    await rows.write([{ table: 'gone', batches: undefined, position: undefined }]);
    for (let from = 0; from < 6_000; from += 500)
      await write(rows, 'a', (to) =>
        Array.from({ length: 500 }, (_, at) => (from + at) % 3 !== 0 && to.delete(keyOf(from + at))),
      );
    await expect.poll(() => filesWith(directory, 'deleted'), { timeout: 10_000 }).toEqual([]);
    expect(rows.rows('a').scan(allKeys).toArray()).toHaveLength(2_000);
    expect(statSync(join(directory, 'rows.sqlite')).size).toBeLessThan(3 * (rows.head('a')?.bytes ?? 0));
    await rows.close();
  });

  test('leave no end behind in the pages that a slightly smaller row reuses', async () => {
    const directory = newDirectory();
    const rows = new DiskRows(directory, writer, 20);
    const sizes = Array.from({ length: 40 }, (_, n) => 12_000 + 100 * n);
    const fill = (word: string, less: number) =>
      write(rows, 'a', (to) => sizes.map((size, n) => to.put(keyOf(n), Buffer.alloc(size - less, word))));
    await fill('deleted ', 0);
    await fill('stays ', 200);
    await expect.poll(() => filesWith(directory, 'deleted'), { timeout: 10_000 }).toEqual([]);
    await rows.close();
  });

  test.each(['table', 'range'])(
    'of a huge %s are deleted without a write of their size, and erased in steps, also after a restart',
    async (what) => {
      const directory = newDirectory();
      const bytesOf = (suffix: string): number => statSync(join(directory, `rows.sqlite${suffix}`)).size;
      const first = new DiskRows(directory, writer);
      const value = Buffer.alloc(3_000, 'deleted ');
      await write(first, 'a', (to) => Array.from({ length: 12_000 }, (_, n) => to.put(`row ${n}`, value)));
      await first.close();
      const second = new DiskRows(directory, writer);
      if (what === 'table') await second.write([{ table: 'a', batches: undefined, position: undefined }]);
      else await write(second, 'a', (to) => to.deleteRange({ from: 'r', to: 's' }));
      expect(bytesOf('-wal')).toBeLessThan(bytesOf('') / 20);
      await write(second, 'a', (to) => to.put('row 1', toBytes('stays')));
      await second.close();
      const third = new DiskRows(directory, writer, 20);
      await expect.poll(() => bytesOf('') + bytesOf('-wal'), { timeout: 30_000 }).toBeLessThan(100_000);
      expect([filesWith(directory, 'deleted'), third.rows('a').scan(allKeys).toArray().length]).toEqual([[], 1]);
      await third.close();
    },
    60_000,
  );

  test('stay for a snapshot that has them, and leave when it is closed', async () => {
    const directory = newDirectory();
    const rows = new DiskRows(directory, writer, 1);
    await write(rows, 'a', (to) => to.put('k', toBytes('deleted')));
    const snapshot = rows.snapshot();
    await rows.write([{ table: 'a', batches: undefined, position: undefined }]);
    await write(rows, 'b', (to) => to.put('k', toBytes('stays')));
    expect(fromBytes(snapshot.rows('a').get('k') as Uint8Array)).toBe('deleted');
    snapshot.close();
    await expect.poll(() => filesWith(directory, 'deleted'), { timeout: 10_000 }).toEqual([]);
    await rows.close();
  });

  test('are written after another connection has had the write lock for a moment', async () => {
    const directory = newDirectory();
    const rows = new DiskRows(directory, writer);
    await write(rows, 'a', (to) => to.put('k', toBytes('old')));
    const database = new DatabaseSync(join(directory, 'rows.sqlite'));
    database.exec('BEGIN IMMEDIATE');
    setTimeout(() => database.close(), 200);
    await write(rows, 'a', (to) => to.put('k', toBytes('new')));
    expect(fromBytes(rows.rows('a').get('k') as Uint8Array)).toBe('new');
    await rows.close();
  });

  test('are not believed if the disk has lost the write of a page, and has its older version', async () => {
    const directory = newDirectory();
    const rows = new DiskRows(directory, writer);
    const database = new DatabaseSync(join(directory, 'rows.sqlite'));
    await write(rows, 'a', (to) => to.put('k', toBytes('old')));
    const page = 'WHERE id = (SELECT id FROM pages ORDER BY key DESC)';
    const { bytes } = database.prepare(`SELECT bytes FROM records ${page}`).get() as { bytes: Uint8Array };
    await write(rows, 'a', (to) => to.put('k', toBytes('new')));
    database.prepare(`UPDATE records SET bytes = ? ${page}`).run(bytes);
    database.close();
    expect(() => rows.rows('a').get('k')).toThrow(RowsDamaged);
    await rows.close();
  });

  test('in a file that is no database are set aside, so that the node starts and copies its replicas anew', async () => {
    const directory = newDirectory();
    writeFileSync(join(directory, 'rows.sqlite'), 'x'.repeat(8_192));
    const rows = new DiskRows(directory, writer);
    expect([rows.tables(), filesWith(directory, 'xxxxxxxx')]).toEqual([[], ['rows.sqlite.damaged']]);
    await rows.close();
  });

  test('whose database is damaged further inside fail the write, and are set aside at the next start', async () => {
    const directory = newDirectory();
    const path = join(directory, 'rows.sqlite');
    const first = new DiskRows(directory, writer);
    await write(first, 'a', (to) => Array.from({ length: 2_000 }, (_, n) => to.put(keyOf(n), new Uint8Array(500))));
    await first.close();
    writeFileSync(path, readFileSync(path).fill(0xee, 40 * 4_096));
    const second = new DiskRows(directory, writer);
    await expect(second.write([{ table: 'a', batches: undefined, position }])).rejects.toThrow(
      /cannot be used: .*malformed/,
    );
    await second.close();
    const third = new DiskRows(directory, writer);
    expect(third.tables()).toEqual([]);
    await third.close();
  });
});

describe('a deleted record of the store', () => {
  const secret = toBytes('a deleted step');

  test('leaves its files, also if it is among the very first', async () => {
    const directory = newDirectory();
    const store = await openStore(directory, { purgeAfterMs: 20 });
    for (const key of ['step/a/1', 'step/a/2']) {
      await store.write([{ key, value: secret }]);
      expect(filesWith(directory, 'a deleted step')).not.toEqual([]);
      await store.write([{ key, value: undefined }]);
      await expect.poll(() => filesWith(directory, 'a deleted step')).toEqual([]);
    }
    await store.close();
  });

  test('leaves them after a restart, if the process ended before', async () => {
    const directory = newDirectory();
    const first = await openStore(directory);
    await first.write([
      { key: 'step/a/1', value: secret },
      { key: 'meta/boot', value: toBytes('1') },
    ]);
    await first.write([{ key: 'step/a/1', value: undefined }]);
    await first.close();
    const second = await openStore(directory, { purgeAfterMs: 20 });
    await expect.poll(() => filesWith(directory, 'a deleted step')).toEqual([]);
    await second.close();
  });
});

import { describe, expect, test } from 'vitest';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { Disk, DiskDamaged, defaultDisk } from '../../../sim/engine/disk.ts';
import { Random } from '../../../sim/engine/random.ts';
import { StoreFiles } from '../../../sim/engine/store-files.ts';

const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);
const put = (key: string, ...values: number[]): Write => ({ key, value: bytes(...values) });
const drop = (key: string): Write => ({ key, value: undefined });
const newDisk = (seed = 'disk'): Disk => new Disk(new Random(seed), defaultDisk);

function filled(...writes: Write[]): Disk {
  const disk = newDisk();
  disk.begin(writes);
  disk.sync();
  return disk;
}

describe('a batch', () => {
  test('a batch is durable when its sync ends, not before', () => {
    const disk = newDisk();
    expect(disk.begin([put('a', 1), put('b', 2)])).toBeGreaterThan(0);
    expect([...disk.load()]).toEqual([]);
    expect(disk.read('a')).toBeUndefined();
    expect(disk.sync()).toEqual([put('a', 1), put('b', 2)]);
    expect([...disk.load()]).toEqual([
      ['a', bytes(1)],
      ['b', bytes(2)],
    ]);
  });

  test('a large batch takes longer, as on a disk that writes 200 MB a second', () => {
    const syncMs = (size: number): number => newDisk().begin([{ key: 'a', value: new Uint8Array(size) }]);
    expect(syncMs(100)).toBe(syncMs(0));
    expect(syncMs(2_000_000)).toBeCloseTo(syncMs(0) + 10);
  });

  test('the operations of a batch take effect in order', () => {
    const disk = filled(put('a', 1), put('b', 1), put('a', 2), drop('b'));
    expect([...disk.load()]).toEqual([['a', bytes(2)]]);
    expect(disk.size).toBe(1);
  });

  test('a batch shares no bytes with its writer or reader', () => {
    const value = bytes(1);
    const disk = newDisk();
    disk.begin([{ key: 'a', value }]);
    value[0] = 9;
    disk.sync();
    const [loaded] = disk.load().values();
    if (loaded !== undefined) loaded[0] = 8;
    expect(disk.load().get('a')).toEqual(bytes(1));
  });

  test('a second batch before the first sync ended is an error of the host', () => {
    const disk = newDisk();
    disk.begin([]);
    expect(() => disk.begin([])).toThrow('effects ran out of order');
  });
});

describe('a crash during a write', () => {
  test('a crash keeps the batch, loses it, or tears it, which loses it, too', () => {
    const counts = { none: 0, kept: 0, lost: 0, torn: 0 };
    for (let i = 0; i < 200; i++) {
      const disk = newDisk(`crash ${i}`);
      disk.begin([put('old', 1)]);
      disk.sync();
      disk.begin([put('x', 2), drop('old')]);
      const { written, unsynced } = disk.crash();
      counts[unsynced] += 1;
      const isKept = unsynced === 'kept';
      expect(written).toEqual(isKept ? [put('x', 2), drop('old')] : []);
      expect([...disk.load().keys()]).toEqual(isKept ? ['x'] : ['old']);
      // the next start begins with an empty page cache
      disk.begin([put('new', 3)]);
      expect(disk.sync()).toEqual([put('new', 3)]);
    }
    expect(counts.none).toBe(0);
    for (const count of [counts.kept, counts.lost, counts.torn]) expect(count).toBeGreaterThan(25);
  });

  test('a crash without a pending batch changes nothing', () => {
    const disk = filled(put('a', 1));
    expect(disk.crash()).toEqual({ written: [], unsynced: 'none' });
    expect(disk.load().size).toBe(1);
  });
});

describe('disk faults', () => {
  test.each(['error', 'full'] as const)('a failed sync leaves the durable records unchanged (%s)', (trouble) => {
    const disk = filled(put('a', 1));
    disk.begin([put('a', 2)]);
    disk.trouble = trouble;
    expect(disk.sync()).toBeUndefined();
    expect(disk.read('a')).toEqual(bytes(1));
  });

  test('a slow disk takes a multiple of the time for each sync', () => {
    const [usual, slow] = [newDisk('same'), newDisk('same')];
    slow.slowness = 40;
    for (let i = 0; i < 50; i++) {
      expect(slow.begin([])).toBeCloseTo(40 * usual.begin([]));
      usual.sync();
      slow.sync();
    }
  });

  test('a stalling disk takes longer for some syncs', () => {
    const disk = new Disk(new Random('stalls'), { syncMsMin: 1, syncMsMax: 2, stallChance: 0.2, stallMsMax: 50 });
    const times = Array.from({ length: 200 }, () => {
      const tookMs = disk.begin([]);
      disk.sync();
      return tookMs;
    });
    const stalls = times.filter((tookMs) => tookMs > 2);
    expect(stalls.length).toBeGreaterThan(15);
    expect(stalls.length).toBeLessThan(80);
    expect(Math.min(...times)).toBeGreaterThanOrEqual(1);
    expect(Math.max(...times)).toBeLessThan(50);
  });
});

describe('a flipped bit', () => {
  test('a flipped bit is detected when the disk is loaded, wherever it is', () => {
    for (let i = 0; i < 100; i++) {
      const disk = filled(put('a', 1, 2, 3), put('b', 4), put('empty'));
      const key = disk.rot(new Random(`rot ${i}`));
      expect(['a', 'b', 'empty', '!store/head']).toContain(key);
      expect(() => disk.load()).toThrow(new DiskDamaged(`the record "${key}" is not what was written`));
    }
  });

  test('a flipped bit in the log is detected when the disk is loaded, and is not taken for a torn write', () => {
    for (let i = 0; i < 200; i++) {
      const random = new Random(`log ${i}`);
      const disk = filled(put('a', 1));
      for (let left = random.below(4); left > 0; left--) {
        disk.begin([{ key: 'b', value: new Uint8Array(random.pick([0, 100, 5_000, 40_000])) }]);
        disk.sync();
      }
      disk.rotLog(random);
      expect(() => disk.load(), `log ${i}`).toThrow(DiskDamaged);
    }
  });

  test('a flipped bit in a mark is no reason to refuse the store', () => {
    for (let i = 0; i < 200; i++) {
      const store = new StoreFiles();
      store.write(new Map([['a', bytes(1)]]));
      store.writeMark();
      store.flipBitOfMark(new Random(`mark ${i}`));
      expect(store.open()).toEqual(new Map([['a', bytes(1)]]));
    }
  });

  test('an empty disk has no bit to flip', () => {
    expect(newDisk().rotLog(new Random('rot'))).toBeUndefined();
    expect(newDisk().rot(new Random('rot'))).toBeUndefined();
  });
});

describe('lost writes', () => {
  const write = (disk: Disk, ...writes: Write[]): void => {
    disk.begin(writes);
    disk.sync();
  };

  test.each([1, 0.5])('lost writes are detected when the disk is loaded (each with probability %d)', (share) => {
    let found = 0;
    for (let i = 0; i < 50; i++) {
      const disk = filled(put('a', 1), put('b', 1), put('c', 1));
      const before = disk.copy();
      write(disk, put('a', 2), drop('b'));
      write(disk, put('c', 3), put('d', 3));
      disk.crash();
      if (disk.lose(before, share, new Random(`lose ${i}`)) === 0) continue;
      expect(() => disk.load()).toThrow(DiskDamaged);
      found += 1;
    }
    expect(found).toBeGreaterThan(40);
  });

  test('the records of a copy with which another process went on are detected when the disk is loaded', () => {
    const disk = filled(put('a', 1), put('b', 1));
    const before = disk.copy();
    expect(disk.mixWith(before)).toBe(false);
    write(disk, put('a', 2));
    disk.crash();
    expect(disk.mixWith(before)).toBe(true);
    expect(() => disk.load()).toThrow('is not the one that was acknowledged');
  });
});

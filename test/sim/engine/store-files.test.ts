import { expect, test } from 'vitest';
import { Ledger, type Operation } from '../../../node/store/ledger.ts';
import { LogDamaged, readLog } from '../../../node/store/level-log.ts';
import { Random } from '../../../sim/engine/random.ts';
import { encodeLog, misreadTornWrite, tear } from '../../../sim/engine/store-files.ts';

/** Batches with values of all sizes, some of them longer than a block of the log. */
function batchesOf(random: Random): Operation[][] {
  const ledger = new Ledger();
  return Array.from({ length: 4 }, () => {
    const bytes = random.pick([0, 10, 3_000, 9_000, 70_000]);
    const value = Uint8Array.from({ length: random.below(bytes + 1) }, () => random.pick([0, 0, 1, 255]));
    return ledger.add([{ key: 'a', value }, ...(random.chance(0.5) ? [{ key: 'b', value: undefined }] : [])]);
  });
}

test('the production store reads a log that was written completely', () => {
  for (let i = 0; i < 20; i++) expect(readLog(encodeLog(batchesOf(new Random(`log ${i}`))))).toHaveLength(4);
});

test('the production store drops a torn batch, however it was torn, and keeps those before it', () => {
  for (let i = 0; i < 100; i++) {
    const random = new Random(`torn ${i}`);
    const batches = batchesOf(random);
    const durable = encodeLog(batches.slice(0, -1));
    expect(readLog(tear(encodeLog(batches), durable.length, random)), `torn ${i}`).toHaveLength(3);
  }
});

test('a torn write is detected as such by the production store', () => {
  for (const bytes of [0, 100, 5_000, 70_000]) {
    const batch = [{ key: 'a', value: new Uint8Array(bytes) }];
    for (let i = 0; i < 50; i++) expect(misreadTornWrite(batch, new Random(`${bytes} ${i}`))).toBeUndefined();
  }
});

/** A log of batches with one value each, and the offset of the last batch. */
function logOf(...values: Uint8Array[]): { log: Buffer; last: number } {
  const ledger = new Ledger();
  const batches = values.map((value) => ledger.add([{ key: 'a', value }]));
  return { log: encodeLog(batches), last: encodeLog(batches.slice(0, -1)).length };
}

const filled = (bytes: number): Buffer => Buffer.alloc(bytes, 7);

test('any one unwritten sector of the last batch is a torn write, wherever its header lies', () => {
  const overhead = logOf(filled(300), filled(1)).last - 300;
  for (let start = 500; start <= 513; start++) {
    const { log, last } = logOf(filled(start - overhead), filled(2_000));
    for (let at = last - (last % 512); at < log.length; at += 512) {
      const torn = Buffer.from(log).fill(0, Math.max(at, last), Math.min(at + 512, log.length));
      expect(readLog(torn), `batch at ${last}, sector at ${at}`).toHaveLength(1);
    }
  }
});

test('a zeroed sector of an earlier batch is damage, even if the header of the last batch is in it', () => {
  const { log, last } = logOf(filled(1_500), filled(1_500), filled(1_500));
  for (let at = 0; at < last; at += 512) {
    expect(() => readLog(Buffer.from(log).fill(0, at, at + 512)), `sector at ${at}`).toThrow(LogDamaged);
  }
});

test('a flipped bit in the last batch is damage, even if its value has a sector of zeros', () => {
  const { log, last } = logOf(filled(1), Buffer.alloc(1_100));
  for (let at = last; at < log.length; at++) {
    const flipped = Buffer.from(log);
    flipped[at] = (log[at] as number) ^ (1 << (at % 8));
    expect(() => readLog(flipped), `byte ${at}`).toThrow(LogDamaged);
  }
});

test('an unwritten sector that should have had a single bit is a torn write', () => {
  const { log } = logOf(filled(1), Buffer.alloc(2_000).fill(1, 1_000, 1_001));
  expect(readLog(log.fill(0, 1_024, 1_536))).toHaveLength(1);
});

test('a damaged length that reaches over the later batches and a page of zeros is not taken for a torn write', () => {
  const ledger = new Ledger();
  const log = encodeLog([1, 10_000].map((bytes) => ledger.add([{ key: 'a', value: new Uint8Array(bytes) }])));
  log.writeUInt16LE(log.readUInt16LE(4) ^ 0x2000, 4);
  expect(() => readLog(log)).toThrow(LogDamaged);
});

test('a damaged length that ends in the unwritten zeros of the file is not taken for a torn write', () => {
  const ledger = new Ledger();
  const batches = [1, 2, 3].map(() => ledger.add([{ key: 'a', value: new Uint8Array(50).fill(7) }]));
  const log = Buffer.concat([encodeLog(batches), Buffer.alloc(3_000)]);
  log.writeUInt16LE(log.readUInt16LE(4) ^ 0x400, 4);
  expect(() => readLog(log)).toThrow(LogDamaged);
});

test('a torn write is not taken for damage if its value contains a log', () => {
  const ledger = new Ledger();
  const inner = encodeLog([new Ledger().add([{ key: 'k', value: new Uint8Array(1) }])]);
  const values = [new Uint8Array(1), Buffer.concat([inner, Buffer.alloc(13_000, 7)])];
  const log = encodeLog(values.map((value) => ledger.add([{ key: 'a', value }])));
  expect(readLog(log.fill(0, 4_096, 8_192))).toHaveLength(1);
});

test.each([1, 3, 1_000_000])('a log may be cut inside a value that contains a log from sequence %i on', (sequence) => {
  const inner = encodeLog([new Ledger().add([{ key: 'k', value: filled(1) }])], sequence);
  const { log } = logOf(filled(1), Buffer.concat([inner, filled(3_000)]));
  expect(readLog(log.subarray(0, 2_048))).toHaveLength(1);
});

test.each([1, 2 ** 40])(
  'a destroyed header before a later batch is damage, in a log from sequence %i on',
  (sequence) => {
    const ledger = new Ledger();
    const batches = [1, 2, 3].map(() => ledger.add([{ key: 'a', value: filled(50) }]));
    for (const before of [0, 1]) {
      const at = encodeLog(batches.slice(0, before)).length;
      // A length beyond the end of the file, or none. The sequence behind the header is destroyed as well.
      for (const byte of [0x11, 0]) {
        expect(() => readLog(encodeLog(batches, sequence).fill(byte, at, at + 20))).toThrow(LogDamaged);
      }
    }
  },
);

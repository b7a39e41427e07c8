import { expect, test } from 'vitest';
import { Ledger, type Operation } from '../../../node/store/ledger.ts';
import { LogDamaged, readLog } from '../../../node/store/level-log.ts';
import { Random } from '../../../sim/engine/random.ts';
import { encodeLog, misreadTornWrite, tear } from '../../../sim/engine/torn-log.ts';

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

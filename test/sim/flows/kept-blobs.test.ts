import { beforeEach, expect, test } from 'vitest';
import { KeptBlobs } from '../../../sim/flows/checkers/kept-blobs.ts';

const hash = 'b'.repeat(64);
const place = { shard: 0, hash };
let nowMs: number;
let kept: KeptBlobs;

/** A search that begins now, and ends at `endMs` without the blob. */
const miss =
  (endMs = nowMs, wanted: { hash: string; shard?: number } = place) =>
  () => {
    const onMissing = kept.sought(wanted);
    nowMs = endMs;
    onMissing('n1');
  };

beforeEach(() => {
  nowMs = 100;
  // The fastest clock passes this time in 1,000 ms.
  kept = new KeptBlobs(1_200, () => nowMs);
  kept.touched(place, 0);
});

test('the checker reports a young blob that is missing, also when it is sought by its hash alone', () => {
  expect(miss(990)).toThrow('though it is young');
  expect(miss(990, { hash })).toThrow('though it is young');
});

test('the checker accepts the loss of a blob that grows old during the search, and a miss in another shard', () => {
  expect(miss(100, { hash, shard: 1 })).not.toThrow();
  expect(miss(1_010)).not.toThrow();
});

test('the checker accepts a miss that began before the blob was written again', () => {
  nowMs = 2_000;
  const onMissing = kept.sought(place);
  kept.touched(place, 1_990);
  expect(() => onMissing('n1')).not.toThrow();
});

test('the checker reports an old blob that is missing until its reference is released', () => {
  kept.referred(hash);
  expect(miss(5_000)).toThrow('though something refers to it');
  kept.released(hash);
  expect(miss()).not.toThrow();
});

test('the checker accepts the loss of a blob whose reference came too late', () => {
  nowMs = 1_010;
  kept.referred(hash);
  expect(miss()).not.toThrow();
});

test('the checker reports other bytes than were written', () => {
  expect(() => kept.read('n1', place, Uint8Array.of(1, 0), Uint8Array.of(1, 2))).toThrow('other bytes');
  expect(() => kept.read('n1', place, Uint8Array.of(1, 2), Uint8Array.of(1, 2))).not.toThrow();
});

import { expect, test } from 'vitest';
import { Backoff } from '../../node/lib/backoff.ts';

test('retries double their pause up to a limit, and start again after a calm period', () => {
  const backoff = new Backoff({ msMin: 100, msMax: 300, calmMs: 1_000 });
  expect(backoff.isOver('a', 0)).toBe(true);
  const waits = (nowMs: number): number => {
    backoff.fail('a', nowMs);
    let ms = 0;
    while (!backoff.isOver('a', nowMs + ms)) ms += 1;
    return ms;
  };
  expect([waits(1_000), waits(1_100), waits(1_300), waits(1_600), waits(2_600)]).toEqual([100, 200, 300, 300, 100]);
  expect(backoff.isOver('b', 2_600)).toBe(true);
  backoff.fail('b', 5_000);
  expect(backoff.names()).toEqual(['b']);
  backoff.fail('c', 5_000, 1);
  expect(backoff.leftMs('c', 5_000)).toBe(200);
  backoff.forget('b');
  expect(backoff.isOver('b', 5_000)).toBe(true);
});

test('the first failures of a series may be free of a pause', () => {
  const backoff = new Backoff({ freeMax: 2, msMin: 100, msMax: 1_000, calmMs: 10_000 });
  const leftMs = (nowMs: number): number => {
    backoff.fail('a', nowMs);
    return backoff.leftMs('a', nowMs);
  };
  expect([leftMs(0), leftMs(1), leftMs(2), leftMs(3)]).toEqual([0, 0, 100, 200]);
  backoff.forget('a');
  expect(leftMs(4)).toBe(0);
});

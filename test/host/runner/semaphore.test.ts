import { setImmediate as soon } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { Semaphore } from '../../../node/host/runner/semaphore.ts';

test('a semaphore lets a limited number of callers go on, and the others in order', async () => {
  const semaphore = new Semaphore(2);
  const begun: number[] = [];
  for (let at = 1; at <= 5; at++) void semaphore.acquire().then(() => begun.push(at));
  await soon();
  expect(begun).toEqual([1, 2]);
  semaphore.release();
  await soon();
  expect(begun).toEqual([1, 2, 3]);
  for (let at = 0; at < 4; at++) semaphore.release();
  await soon();
  expect(begun).toEqual([1, 2, 3, 4, 5]);
  // Both places are free again, and no more than both.
  for (let at = 6; at <= 8; at++) void semaphore.acquire().then(() => begun.push(at));
  await soon();
  expect(begun).toEqual([1, 2, 3, 4, 5, 6, 7]);
});

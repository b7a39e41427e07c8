import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { SharedReads } from '../../node/http/routes/shared-reads.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** `begun` has the reads in their order, and the test ends each of them. */
function stage() {
  const shared = new SharedReads<string>();
  const begun: PromiseWithResolvers<string>[] = [];
  const read = (key = 'inbox'): Promise<string> =>
    shared.read(key, () => {
      const one = Promise.withResolvers<string>();
      begun.push(one);
      return one.promise;
    });
  return { begun, read };
}

const settle = () => vi.advanceTimersByTimeAsync(0);

test('callers that arrive during a read share the next one, and never get an earlier one', async () => {
  const { begun, read } = stage();
  const answers = [read(), read(), read()];
  expect(begun).toHaveLength(1);
  begun[0]?.resolve('first');
  await settle();
  answers.push(read());
  begun[1]?.resolve('second');
  await settle();
  begun[2]?.resolve('third');
  expect(await Promise.all(answers)).toEqual(['first', 'second', 'second', 'third']);
});

test('a read begins at once if none of its key is under way', async () => {
  const { begun, read } = stage();
  void read('a');
  void read('b');
  begun[0]?.resolve('done');
  await settle();
  void read('a');
  expect(begun).toHaveLength(3);
});

test('a failed read does not fail the next one', async () => {
  const { begun, read } = stage();
  const [first, second] = [read(), read()];
  begun[0]?.reject(new Error('no host'));
  await expect(first).rejects.toThrow('no host');
  await settle();
  begun[1]?.resolve('second');
  expect(await second).toBe('second');
});

test('a read that hangs holds up the next one for a second, and its late end starts no further one', async () => {
  const { begun, read } = stage();
  void read();
  void read();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(begun).toHaveLength(2);
  begun[0]?.resolve('late');
  await settle();
  void read();
  await settle();
  expect(begun).toHaveLength(2);
});

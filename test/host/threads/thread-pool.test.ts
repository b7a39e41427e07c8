import { EventEmitter, once } from 'node:events';
import { availableParallelism } from 'node:os';
import type { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { ThreadPool } from '../../../node/host/threads/thread-pool.ts';

const workerUrl = new URL('../../../node/host/threads/worker.ts', import.meta.url);
const limits = { heapMbMax: 64, sparesMax: 8, surplusMs: 10_000, endMsMax: 10_000 };
const bootMs = 40;
const atOnceMax = Math.max(1, availableParallelism() - 1);

/** A thread as the pool sees it. */
class Booting extends EventEmitter {
  hasBooted = false;
  readonly unref = (): void => {};
  readonly ref = (): void => {};
  readonly terminate = async (): Promise<void> => {};

  constructor() {
    super();
    setTimeout(() => {
      this.hasBooted = true;
      this.emit('online');
    }, bootMs);
  }
}

let threads: ThreadPool;
let made: Booting[];
let bootingMost: number;
let stuck: number;

const wait = (ms: number): Promise<unknown> => vi.advanceTimersByTimeAsync(ms);

beforeEach(() => {
  vi.useFakeTimers();
  [made, bootingMost, stuck] = [[], 0, 0];
  threads = new ThreadPool({ workerUrl, limits, stuck: () => void (stuck += 1) });
  vi.spyOn(threads, 'create').mockImplementation(() => {
    made.push(new Booting());
    bootingMost = Math.max(bootingMost, made.filter(({ hasBooted }) => !hasBooted).length);
    return made.at(-1) as unknown as Worker;
  });
});

afterEach(async () => {
  await threads.endAll();
  vi.useRealTimers();
});

/** Agents that arrive one after the other, each for a thread of its own. */
async function agentsCome(count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    if (threads.takeSpare() === undefined) void threads.inTurn(() => threads.create(limits.heapMbMax));
    await wait(1);
  }
}

describe('spare threads', () => {
  test('the pool keeps the requested number of threads, within its limit', async () => {
    threads.keep(3);
    await wait(1_000);
    expect(threads.spares).toBe(3);
    threads.keep(99);
    await wait(1_000);
    expect(threads.spares).toBe(limits.sparesMax);
  });

  test('used threads are replaced once their agents had the processor for a while', async () => {
    threads.keep(8);
    await wait(1_000);
    for (const count of [1, 5]) {
      await agentsCome(count);
      await wait(900);
      expect(threads.spares).toBe(8 - count);
      await wait(1_000);
      expect(threads.spares).toBe(8);
    }
  });

  test('threads boot a few at a time, even if agents take some of them meanwhile', async () => {
    threads.keep(8);
    await agentsCome(30);
    await wait(5_000);
    expect(bootingMost).toBeLessThanOrEqual(atOnceMax);
    expect(threads.spares).toBe(8);
  });

  test('surplus threads stay for a while, because they may be needed soon', async () => {
    threads.keep(8);
    await wait(1_000);
    threads.keep(7);
    await wait(5_000);
    threads.keep(2);
    await wait(9_000);
    expect(threads.spares).toBe(8);
    await wait(1_000);
    expect(threads.spares).toBe(2);
  });

  test('threads that end by themselves or could not be created are replaced', async () => {
    threads.keep(2);
    await wait(1_000);
    for (const one of made) one.emit('exit', 1);
    expect(threads.spares).toBe(0);
    vi.mocked(threads.create).mockImplementationOnce(() => {
      throw new Error('EAGAIN');
    });
    await wait(5_000);
    expect(threads.spares).toBe(2);
  });

  test('threads that ignore the order to end are reported, as their process has to end', async () => {
    const hung = new Booting();
    vi.spyOn(hung, 'terminate').mockReturnValue(new Promise(() => {}));
    for (const one of [hung, new Booting()]) threads.end(one as unknown as Worker);
    await wait(limits.endMsMax - 1);
    expect(stuck).toBe(0);
    await wait(1);
    expect(stuck).toBe(1);
    threads = new ThreadPool({ workerUrl, limits });
  });

  test('spare threads behave like new ones', async () => {
    vi.useRealTimers();
    vi.mocked(threads.create).mockRestore();
    threads.keep(1);
    await vi.waitFor(() => expect(threads.spares).toBe(1), { timeout: 60_000 });
    const spare = threads.takeSpare() as Worker;
    const answer = once(spare, 'message');
    spare.postMessage({ type: 'load', moduleUrl: 'data:text/javascript,export default {}' });
    expect(await answer).toEqual([{ type: 'loaded', reason: '' }]);
    threads.end(spare);
  });
});

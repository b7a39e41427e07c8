import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type { Done, Job, Progress } from './job.ts';
import type { FromWorker } from './worker.ts';

/** Worker threads that run simulations, so that the main thread stays responsive. Each runs one job at a time. */
export class Pool {
  readonly #url: URL;
  readonly #idle: Worker[] = [];
  readonly #all = new Set<Worker>();

  /** `url`: the script that calls `serve` when it is started as a worker. */
  constructor(url: URL) {
    this.#url = url;
    for (const flag of heapFlags) setFlagsFromString(flag);
  }

  /** Runs a job on its own thread. Rejects when the worker fails, or when the pool is closed before the job ends. */
  async run(job: Job, onProgress: (progress: Progress) => void = () => {}): Promise<Done> {
    const worker = this.#idle.pop() ?? this.#start();
    try {
      const done = await this.#perform(worker, job, onProgress);
      this.#idle.push(worker);
      return done;
    } catch (error) {
      this.#all.delete(worker);
      await worker.terminate();
      throw error;
    }
  }

  /** Terminates all threads, even in the middle of a job. */
  async close(): Promise<void> {
    const all = [...this.#all];
    this.#all.clear();
    this.#idle.length = 0;
    await Promise.all(all.map((worker) => worker.terminate()));
  }

  #start(): Worker {
    const worker = new Worker(this.#url, { env: { TZ: 'UTC' }, workerData: workerMark, resourceLimits });
    this.#all.add(worker);
    return worker;
  }

  #perform(worker: Worker, job: Job, onProgress: (progress: Progress) => void): Promise<Done> {
    const { promise, resolve, reject } = Promise.withResolvers<Done>();
    const onMessage = (message: FromWorker): void => {
      if (message.type === 'progress') onProgress(message.progress);
      else if (message.type === 'done') resolve(message.done);
      else reject(new Error(message.message));
    };
    const onExit = (): void => reject(new PoolClosed('the simulation was ended'));
    worker.on('message', onMessage);
    worker.once('error', reject);
    worker.once('exit', onExit);
    worker.postMessage(job);
    return promise.finally(() => {
      worker.off('message', onMessage);
      worker.off('error', reject);
      worker.off('exit', onExit);
    });
  }
}

const semiSpaceMb = 64;

/**
 * A world creates many small, short-lived objects. With a small young generation, a third of the time is spent on
 * garbage collection. The young generation is three semi-spaces.
 */
const resourceLimits = { maxYoungGenerationSizeMb: 3 * semiSpaceMb, maxOldGenerationSizeMb: 4_096 };

/**
 * V8 flags for the heaps of all threads that start later. Each thread has a large young generation from the start, and
 * collects its garbage alone: the other cores are busy with other runs.
 */
const heapFlags = [`--min-semi-space-size=${semiSpaceMb}`, '--no-parallel-scavenge'];

/** Options of Node that give a process the heap of these threads. */
export const heapOptions = [...heapFlags, `--max-semi-space-size=${semiSpaceMb}`];

/** Marks a thread as a worker of the pool, as opposed to the main thread. */
export const workerMark = 'conclave-simulator';

export class PoolClosed extends Error {
  override readonly name = 'PoolClosed';
}

import { availableParallelism, totalmem } from 'node:os';
import { Worker } from 'node:worker_threads';
import { killPrograms, programsOf } from '../runner/process-table.ts';
import { Semaphore } from '../runner/semaphore.ts';

/**
 * Space for new objects in a thread's heap. When a heap reaches its limit, it gets 16 MB more, in which the thread has
 * to end, and a single garbage collection can need up to a third of the space for new objects. With Node's default of
 * 48 MB, that was too much, and the whole process ended.
 */
const youngMbMax = 12;

export interface AgentThreadsLimits {
  /** Heap limit of a thread. Only the thread that exceeds it ends. */
  heapMbMax: number;
  /** Largest number of idle threads, which have started and wait for a module. */
  sparesMax: number;
  /**
   * Time for which idle threads beyond the wanted number are kept. After the loss of a node, the agents that need them
   * are on their way.
   */
  surplusMs: number;
  /** Time limit for the end of a thread. */
  endMsMax: number;
}

export interface AgentThreadsInit {
  workerUrl: URL;
  limits: AgentThreadsLimits;
  /** Environment variables of the threads. They get no others. */
  variables?: Readonly<Record<string, string>> | undefined;
  /** Called when a thread does not end: it waits for a program, as with `execSync`, and keeps its memory. */
  stuck?: () => void;
}

/**
 * Pause in which no idle thread is started, after one was taken or could not be created. The agents that take threads
 * need the processor then.
 */
const restMs = 1_000;
/** Interval at which the programs of an ending thread are killed. The thread may have begun to wait for another one. */
const endAgainMs = 500;

/**
 * The threads that agents run in. Of the 43 ms that the start of an agent takes, 40 ms are for the start of its thread.
 * So some idle threads are kept ready, and agents recover faster.
 */
export class ThreadPool {
  readonly #init: AgentThreadsInit;
  readonly #limits: AgentThreadsLimits;
  readonly #spares = new Set<Worker>();
  /**
   * Limits how many threads start at the same time. After the loss of a node, dozens of them would keep this node from
   * answering.
   */
  readonly #starts = new Semaphore(Math.max(1, availableParallelism() - 1));
  readonly #bootingThreads = new Set<Worker>();
  #sparesWanted = 0;
  #isFilling = false;
  #restUntilMs = 0;
  #surplusTimer: NodeJS.Timeout | undefined;
  #createdCount = 0;
  #endedCount = 0;
  readonly #endings = new Set<Promise<unknown>>();
  #hasEnded = false;

  constructor(init: AgentThreadsInit) {
    this.#init = init;
    this.#limits = init.limits;
  }

  /** Returns an idle thread or a new one. Throws the system's error when there are no more threads. */
  take(): Worker {
    return this.takeSpare() ?? this.create(this.#limits.heapMbMax);
  }

  /** Returns the oldest idle thread, which has started or is about to; undefined if there is none. */
  takeSpare(): Worker | undefined {
    const [spare] = this.#spares;
    if (spare !== undefined) this.#spares.delete(spare);
    this.#rest();
    spare?.ref();
    return spare;
  }

  /** Number of idle threads. */
  get spares(): number {
    return this.#spares.size;
  }

  /** Number of threads that were ever told to end. */
  get ended(): number {
    return this.#endedCount;
  }

  /**
   * Calls `make` when few other threads are starting, in the order of the requests. `make` must not throw. It returns
   * undefined if the thread is no longer needed.
   */
  async inTurn(make: () => Worker | undefined): Promise<void> {
    await this.#starts.acquire();
    const worker = make();
    if (worker === undefined) return this.#starts.release();
    this.#bootingThreads.add(worker);
    for (const event of ['online', 'error', 'exit']) worker.once(event, () => this.#hasBooted(worker));
  }

  #hasBooted(worker: Worker): void {
    if (this.#bootingThreads.delete(worker)) this.#starts.release();
  }

  /** Creates a thread with this heap limit. Throws the system's error when there are no more threads. */
  create(heapMbMax: number): Worker {
    const { workerUrl, variables = {} } = this.#init;
    // Node creates no thread with options that are for a whole process.
    const { NODE_OPTIONS: _, ...env } = variables;
    this.#createdCount += 1;
    // A thread gets no arguments and no environment of the node, so that no secret of the node reaches an agent by
    // accident.
    return new Worker(workerUrl, {
      env,
      // The system knows the thread by this name, too, and takes at most 15 characters.
      name: `agent ${this.#createdCount}`,
      argv: [],
      execArgv: [],
      stdout: true,
      stderr: true,
      resourceLimits: { maxOldGenerationSizeMb: heapMbMax, maxYoungGenerationSizeMb: youngMbMax },
    });
  }

  /** Keeps this many idle threads ready from now on, but no more than `sparesMax`. */
  keep(threads: number): void {
    this.#sparesWanted = Math.min(threads, this.#limits.sparesMax);
    clearTimeout(this.#surplusTimer);
    this.#surplusTimer = setTimeout(() => this.#endSurplus(), this.#limits.surplusMs).unref();
    this.#fill();
  }

  #endSurplus(): void {
    for (const spare of this.#spares) {
      if (this.#spares.size <= this.#sparesWanted) break;
      this.#spares.delete(spare);
      this.end(spare);
    }
  }

  #rest(): void {
    const nowMs = performance.now();
    if (nowMs >= this.#restUntilMs) this.#restUntilMs = nowMs + restMs;
    this.#fill();
  }

  get #isShort(): boolean {
    return !this.#hasEnded && this.#spares.size < this.#sparesWanted;
  }

  /** Starts idle threads, after those that agents wait for. */
  #fill(): void {
    if (this.#isFilling || !this.#isShort) return;
    this.#isFilling = true;
    setTimeout(
      async () => {
        await this.inTurn(() => this.#makeSpare());
        this.#isFilling = false;
        this.#fill();
      },
      Math.max(0, this.#restUntilMs - performance.now()),
    ).unref();
  }

  #makeSpare(): Worker | undefined {
    // The need may have changed during the wait.
    if (!this.#isShort || performance.now() < this.#restUntilMs) return undefined;
    try {
      const spare = this.create(this.#limits.heapMbMax);
      spare.unref();
      for (const event of ['error', 'exit']) spare.once(event, () => this.#spares.delete(spare) && this.#rest());
      this.#spares.add(spare);
      return spare;
    } catch {
      // Without idle threads the next start is slower, nothing else.
      this.#rest();
      return undefined;
    }
  }

  /** Ends a thread, even a busy one. Its events are no longer reported. */
  end(worker: Worker): void {
    this.#endedCount += 1;
    worker.removeAllListeners();
    this.#hasBooted(worker);
    // A thread that is ending may still throw, and without a listener that would end the whole process.
    worker.on('error', () => {});
    const { threadName } = worker;
    // The programs of a thread would run on without it. If it waits for one of them, as with `execSync`, it could not
    // end.
    const endPrograms = (): void => killPrograms(threadName === null ? [] : programsOf(threadName));
    endPrograms();
    const ended = worker.terminate().catch(() => {});
    this.#endings.add(ended);
    const timers = [
      setInterval(endPrograms, endAgainMs).unref(),
      setTimeout(() => this.#init.stuck?.(), this.#limits.endMsMax).unref(),
    ];
    void ended.then(() => {
      for (const timer of timers) clearTimeout(timer);
      this.#endings.delete(ended);
    });
  }

  /** Ends the idle threads. Resolves when every thread that was told to end has ended. */
  async endAll(): Promise<void> {
    this.#hasEnded = true;
    for (const spare of this.#spares) this.end(spare);
    this.#spares.clear();
    await Promise.all(this.#endings);
  }
}

/** Memory of a thread without an agent. */
export const spareMb = 12;
/**
 * Share of the memory that idle threads may use. A memory limit set from outside, as for a container, counts as well.
 */
const sparesShare = 0.04;
const machineMb = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / (1024 * 1024);

/** Largest number of idle threads of a node. */
export const sparesMax = Math.min(32, Math.max(2, Math.floor((sparesShare * machineMb) / spareMb)));

import type { Worker } from 'node:worker_threads';
import type { OnReport, OrderOf } from '../runner/ports.ts';
import type { ThreadPool } from './thread-pool.ts';
import type { FromWorker, ToWorker } from './worker.ts';

interface Prepared {
  migration: number;
  source: string;
  worker: Worker;
  timer: NodeJS.Timeout;
  isLoaded: boolean;
  /** Removes the listeners one by one. After `removeAllListeners`, no message of the thread would ever arrive again. */
  leave(): void;
}

/** Threads that have started and loaded an agent's module, for agents that are about to migrate to this node. */
export class PreparedThreads {
  readonly #threads: ThreadPool;
  readonly #onReport: OnReport;
  readonly #timeoutMs: number;
  readonly #byAgent = new Map<string, Prepared>();

  constructor(threads: ThreadPool, onReport: OnReport, timeoutMs: number) {
    this.#threads = threads;
    this.#onReport = onReport;
    this.#timeoutMs = timeoutMs;
  }

  get size(): number {
    return this.#byAgent.size;
  }

  /** Prepares a thread and reports the result. Throws the system's error when there are no more threads. */
  prepare({ agent, migration, source, variables }: OrderOf<'prepareAgent'>, moduleUrl: string): void {
    this.#drop(agent);
    const worker = this.#threads.take();
    const end = (reason: string): void => {
      if (this.#byAgent.get(agent)?.worker !== worker) return;
      this.#drop(agent);
      this.#onReport({ type: 'agentPrepared', agent, migration, reason });
    };
    const timer = setTimeout(() => end(`its code was not loaded within ${this.#timeoutMs} ms`), this.#timeoutMs);
    timer.unref();
    const onMessage = (message: FromWorker): void => {
      const reason =
        message?.type === 'loaded' ? String(message.reason) : 'its code sent a message before it was started';
      if (reason !== '') return end(reason);
      clearTimeout(timer);
      const prepared = this.#byAgent.get(agent);
      if (prepared?.worker !== worker || prepared.isLoaded) return;
      prepared.isLoaded = true;
      this.#onReport({ type: 'agentPrepared', agent, migration, reason });
    };
    const onError = (error: unknown): void => end(`its code cannot be loaded: ${String(error)}`);
    const onExit = (code: number): void => end(`its thread ended with code ${code}`);
    worker.on('message', onMessage).on('error', onError).on('exit', onExit);
    const leave = (): void => {
      worker.off('message', onMessage).off('error', onError).off('exit', onExit);
    };
    this.#byAgent.set(agent, { migration, source, worker, timer, isLoaded: false, leave });
    worker.postMessage({ type: 'load', moduleUrl, variables } satisfies ToWorker);
  }

  /** The thread that was prepared for this agent and this code, without listeners; undefined if there is none. */
  take(agent: string, source: string): Worker | undefined {
    const prepared = this.#byAgent.get(agent);
    if (prepared?.source !== source || !prepared.isLoaded) return undefined;
    this.#byAgent.delete(agent);
    clearTimeout(prepared.timer);
    prepared.leave();
    return prepared.worker;
  }

  /** Ends the thread that was prepared for this migration. */
  release({ agent, migration }: OrderOf<'releaseAgent'>): void {
    if (this.#byAgent.get(agent)?.migration === migration) this.#drop(agent);
  }

  releaseAll(): void {
    for (const agent of [...this.#byAgent.keys()]) this.#drop(agent);
  }

  #drop(agent: string): void {
    const prepared = this.#byAgent.get(agent);
    if (prepared === undefined) return;
    this.#byAgent.delete(agent);
    clearTimeout(prepared.timer);
    this.#threads.end(prepared.worker);
  }
}

import { setTimeout as delay } from 'node:timers/promises';
import { Backoff } from '../../lib/backoff.ts';

export interface EngineWatchInit {
  /** Rejects if the engine does not answer. */
  ping(): Promise<void>;
  /** How long the engine has to be down before that is reported, ms. A restart of the engine takes less. */
  downAfterMs: number;
  /** Receives the reason when the engine is down, and undefined when it answers again. */
  changed(reason: string | undefined): void;
}

const calmMs = 60_000;
/** Pauses between pings. They keep growing while failures are less than `calmMs` apart. */
const pauses = { msMin: 250, msMax: 5_000, calmMs };
/**
 * Failures of one agent's container, less than `calmMs` apart, of which the engine is the cause. Further ones count as
 * the agent's: an engine that answers pings may fail over this agent's image alone.
 */
const excusedMax = 5;

/** EngineWatch holds back new containers while the container engine is down, and pings it until it answers. */
export class EngineWatch {
  readonly #init: EngineWatchInit;
  readonly #pauses = new Backoff(pauses);
  readonly #failures = new Backoff({ freeMax: excusedMax, msMin: calmMs, msMax: calmMs, calmMs });
  /** Resolves when the engine answers; undefined while no error says that it is down. */
  #outage: Promise<void> | undefined;
  #isStopped = false;

  constructor(init: EngineWatchInit) {
    this.#init = init;
  }

  /** Resolves when a container can be created, as far as is known. Never rejects. */
  async ready(): Promise<void> {
    while (this.#outage !== undefined) await this.#outage;
  }

  /** Records that the engine failed an agent's container. Returns whether the agent is not to blame. */
  failed(agent: string): boolean {
    const nowMs = performance.now();
    this.#failures.fail(agent, nowMs);
    const isExcused = this.#failures.isOver(agent, nowMs);
    if (isExcused) this.suspect();
    return isExcused;
  }

  /** Holds back new containers until the engine has answered a ping. */
  suspect(): void {
    if (this.#isStopped) return;
    this.#outage ??= this.#untilItAnswers().finally(() => {
      this.#outage = undefined;
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #untilItAnswers(): Promise<void> {
    const sinceMs = performance.now();
    let isReported = false;
    while (!this.#isStopped) {
      this.#pauses.fail('', performance.now());
      await delay(this.#pauses.leftMs('', performance.now()), undefined, { ref: false });
      try {
        await this.#init.ping();
        if (isReported) this.#init.changed(undefined);
        return;
      } catch (error) {
        if (isReported || this.#isStopped || performance.now() - sinceMs < this.#init.downAfterMs) continue;
        isReported = true;
        this.#init.changed((error as Error).message);
      }
    }
  }
}

import type { Context } from '../interface/context.ts';
import type { Write } from '../interface/effect.ts';

/** Work in steps. A step that yields `'disk'` has begun a write, for which the next step waits. */
// biome-ignore lint/suspicious/noConfusingVoidType: a plain `yield` gives `void`.
export type Steps = Generator<void | 'disk', void>;

/** Runs work one step at a time, with pauses in which the node handles its other events. */
export class PacedWork {
  readonly #context: Context;
  readonly #pauseMs: number;
  #steps: Steps | undefined;
  #deadlineMs = Number.POSITIVE_INFINITY;

  constructor(context: Context, pauseMs: number) {
    this.#context = context;
    this.#pauseMs = pauseMs;
  }

  /** When the next step is due, ms; Infinity when there is no work, or a write is not durable yet. */
  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  get isRunning(): boolean {
    return this.#steps !== undefined;
  }

  /** Replaces the work in progress. The first step is due after `delayMs`. */
  begin(steps: Steps, delayMs = this.#pauseMs): void {
    this.#steps = steps;
    this.#deadlineMs = this.#context.nowMs + delayMs;
  }

  /** Does the next step, if it is due. */
  step(): void {
    const { nowMs } = this.#context;
    if (this.#steps === undefined || nowMs < this.#deadlineMs) return;
    const { done, value } = this.#steps.next();
    if (done) this.end();
    else this.#deadlineMs = value === 'disk' ? Number.POSITIVE_INFINITY : nowMs + this.#pauseMs;
  }

  end(): void {
    this.#steps = undefined;
    this.#deadlineMs = Number.POSITIVE_INFINITY;
  }

  /** Ends a step with a write, so that the node's other writes never wait for more than one batch of this work. */
  *persist(writes: Write[]): Steps {
    const steps = this.#steps;
    const onDurable = (): void => {
      if (this.#steps === steps) this.#deadlineMs = this.#context.nowMs + this.#pauseMs;
    };
    this.#context.out.persist(writes, onDurable, true);
    yield 'disk';
  }
}

import type { Timeline } from './timeline.ts';

export interface ProcessorSettings {
  /** Number of cores. */
  cores: number;
  /** Factor by which work takes longer than on the machine on which it was measured. */
  slowness: number;
  /** Number of nodes that share these cores. */
  nodes: number;
}

/** Processor time of work that a node does often, ms, measured on one core of a machine with two. */
export const workMs = {
  /** Each side of a handshake. */
  handshake: 10,
  /** Signing or verifying a gossip message. */
  signature: 0.3,
  /** A synced write, without the time that the disk takes. */
  sync: 0.1,
  /** Start of a thread for an agent. */
  thread: 40,
  /** Start of a node's process until it listens. */
  process: 150,
};

/**
 * The cores of a machine. Each piece of work occupies one core until it is done, in the order of arrival, so that the
 * nodes of a machine delay each other.
 */
export class Processor {
  readonly #timeline: Timeline;
  readonly #slowness: number;
  /** When each core will have done its work, ms. */
  readonly #doneMs: number[];

  constructor(timeline: Timeline, { cores, slowness }: ProcessorSettings) {
    this.#timeline = timeline;
    this.#slowness = slowness;
    this.#doneMs = Array.from({ length: cores }, () => 0);
  }

  /** Whether work that arrives now has to wait. */
  get isBusy(): boolean {
    const { nowMs } = this.#timeline;
    return this.#doneMs.every((doneMs) => doneMs > nowMs);
  }

  /** Time for which work that arrives now has to wait, ms. */
  get waitMs(): number {
    return Math.max(0, Math.min(...this.#doneMs) - this.#timeline.nowMs);
  }

  /** Gives work to the core that is free first. Returns the time until the work is done, ms. */
  work(ms: number): number {
    const { nowMs } = this.#timeline;
    const freeMs = Math.min(...this.#doneMs);
    const doneMs = Math.max(nowMs, freeMs) + ms * this.#slowness * this.#timeline.hardwareFactor;
    this.#doneMs[this.#doneMs.indexOf(freeMs)] = doneMs;
    return doneMs - nowMs;
  }
}

/** Limit of callbacks that wait for a paused or slow process. */
const waitingMax = 200_000;

/** A callback, and the processor time that it takes, ms. */
interface Work {
  run: () => void;
  ms: number;
}

/**
 * Queue of work for a process, which does one thing after the other. All work waits while the process is paused, and
 * while the cores of its machine are busy. In an overloaded process each item takes `serviceMs` more.
 */
export class Inbox {
  /** Time that the process takes for each item, ms; 0 means no time. */
  serviceMs = 0;
  readonly #timeline: Timeline;
  readonly #owner: string;
  readonly #processor: Processor | undefined;
  #isPaused = false;
  #waitingWork: Work[] = [];
  #backlog: Work[] = [];
  /** Incremented by `clear`, so that callbacks scheduled earlier have no effect. */
  #life = 0;

  /** `processor`: the machine's cores, unless work takes no processor time. */
  constructor(timeline: Timeline, owner: string, processor?: Processor) {
    this.#timeline = timeline;
    this.#owner = owner;
    this.#processor = processor;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Runs a callback after its processor time `ms`. Without any, it runs now, unless the process is paused or busy.
   */
  post(run: () => void, ms = 0): void {
    // What is in the backlog already comes first, also after a pause.
    if (this.#isPaused && this.#backlog.length === 0) this.#add(this.#waitingWork, { run, ms });
    else if (ms === 0 && this.serviceMs === 0 && this.#backlog.length === 0 && this.#processor?.isBusy !== true) run();
    else {
      this.#add(this.#backlog, { run, ms });
      if (this.#backlog.length === 1) this.#serve();
    }
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** Returns the work that waited, in order of arrival. If there is a backlog, that work goes to its front instead. */
  resume(): Work[] {
    this.#isPaused = false;
    const waited = this.#waitingWork.splice(0);
    const [served, ...rest] = this.#backlog;
    if (served === undefined || waited.length === 0) return waited;
    // The processor time of the first item is being spent already.
    this.#backlog = [...waited, { ...served, ms: 0 }, ...rest];
    return [];
  }

  clear(): void {
    this.#life += 1;
    this.#isPaused = false;
    this.#waitingWork = [];
    this.#backlog = [];
  }

  #add(queue: Work[], work: Work): void {
    if (queue.length >= waitingMax) throw new RangeError(`more than ${waitingMax} things wait for ${this.#owner}`);
    queue.push(work);
  }

  #serve(): void {
    const life = this.#life;
    const ms = this.#backlog[0]?.ms ?? 0;
    // An overloaded process is slow by itself and takes nothing from the others on its machine.
    this.#timeline.after(this.serviceMs + (this.#processor?.work(ms) ?? ms), () => {
      const [next] = this.#backlog;
      if (life !== this.#life || next === undefined) return;
      if (this.#isPaused) this.#waitingWork.push({ ...next, ms: 0 });
      else next.run();
      // The item is removed only after it ran, so that work that arrives meanwhile queues behind it.
      if (life !== this.#life) return;
      this.#backlog.shift();
      if (this.#backlog.length > 0) this.#serve();
    });
  }
}

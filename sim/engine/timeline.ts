import { type Timed, TimeHeap } from './time-heap.ts';

/** A callback that is scheduled for a virtual time. Its `sequence` is the order of scheduling. */
export interface Planned extends Timed {
  run: () => void;
}

/** Limit of scheduled callbacks: a world that exceeds the limit is in an endless loop. */
const plannedMax = 1_000_000;

/** The scheduled callbacks. */
export class Heap extends TimeHeap<Planned> {
  /** Throws a RangeError when `plannedMax` is reached. */
  override push(item: Planned): void {
    if (this.size >= plannedMax) throw new RangeError(`more than ${plannedMax} things are planned: a runaway world`);
    super.push(item);
  }
}

/** Virtual time and its schedule. Nothing waits in real time: the clock jumps to the next scheduled callback. */
export class Timeline {
  readonly #heap = new Heap();
  #sequence = 0;
  #nowMs = 0;
  /** Factor by which networks, disks, processors and the code of agents take longer. Timers are not affected. */
  hardwareFactor = 1;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Schedules a callback; a time in the past means now. */
  at(atMs: number, run: () => void): void {
    this.#heap.push({ atMs: Math.max(atMs, this.#nowMs), sequence: this.#sequence++, run });
  }

  after(delayMs: number, run: () => void): void {
    this.at(this.#nowMs + delayMs, run);
  }

  /** Time of the next callback; infinity when none is scheduled. */
  nextMs(): number {
    return this.#heap.peek()?.atMs ?? Number.POSITIVE_INFINITY;
  }

  /** Runs the next callback; returns false when none is scheduled. */
  step(): boolean {
    const next = this.#heap.pop();
    if (next === undefined) return false;
    this.#nowMs = next.atMs;
    next.run();
    return true;
  }

  /** Advances the clock to a time before which nothing is scheduled; throws a RangeError otherwise. */
  idleUntil(atMs: number): void {
    if (this.nextMs() < atMs) throw new RangeError(`something is planned before ${atMs} ms`);
    this.#nowMs = Math.max(this.#nowMs, atMs);
  }
}

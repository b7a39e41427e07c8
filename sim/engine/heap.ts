import { type Timed, TimeHeap } from '../../node/lib/time-heap.ts';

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

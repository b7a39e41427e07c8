import type { StateBytes } from '../replication/state-bytes.ts';

/** A step and the state after it. */
export interface TrailStep {
  sequence: number;
  state: StateBytes;
}

const stepsMax = 1_024;

/**
 * The newest durable state of an agent, from which a branch can begin, and all states after it. The states share their
 * parts in memory. Above `stepsMax` steps, intermediate ones are dropped: a branch may then begin earlier than
 * necessary.
 */
export class StateTrail {
  #steps: TrailStep[] = [];

  /** Restarts the trail with one step. */
  begin(step: TrailStep): void {
    this.#steps = [step];
  }

  add(step: TrailStep, durableSequence: number): void {
    this.#forget(durableSequence);
    if (this.#steps.length >= stepsMax) this.#steps.splice(1, 1);
    this.#steps.push(step);
  }

  /** The newest step up to that sequence; undefined when there is none. */
  newestUpTo(durableSequence: number): TrailStep | undefined {
    this.#forget(durableSequence);
    const [first] = this.#steps;
    return first !== undefined && first.sequence <= durableSequence ? first : undefined;
  }

  #forget(durableSequence: number): void {
    const next = this.#steps.findIndex(({ sequence }) => sequence > durableSequence);
    const keptFrom = (next === -1 ? this.#steps.length : next) - 1;
    if (keptFrom > 0) this.#steps = this.#steps.slice(keptFrom);
  }
}

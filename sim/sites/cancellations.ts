import type { Outcome } from '../../node/kernel/interface/operation.ts';
import { Violation } from '../engine/checker.ts';
import type { AcknowledgedTasks } from '../oracle/acknowledged-tasks.ts';

const name = 'anytime-acknowledged-task';

/**
 * Compares the answers to cancellations with those to their tasks, wherever the agent is. A cancelled task is never
 * acknowledged or counted, and an acknowledged one is not unknown. Both hold only while the agent keeps its results.
 */
export class Cancellations {
  readonly #oracle: AcknowledgedTasks;
  readonly #acknowledged = new Set<number>();
  readonly #cancelled = new Set<number>();

  constructor(oracle: AcknowledgedTasks) {
    this.#oracle = oracle;
  }

  acknowledged(agent: string, serial: number): void {
    this.#acknowledged.add(serial);
    this.#expectOneEnd(agent, serial);
  }

  /** Records that a cancellation is sent. Returns the function that judges its outcome. */
  asked(agent: string, serial: number): (outcome: Outcome | undefined) => void {
    const isOver = this.#acknowledged.has(serial);
    return (outcome) => {
      if (isOver && outcome?.ok === false && outcome.error.code === 'taskUnknown')
        throw new Violation(name, `${agent} has acknowledged serial ${serial}, and a later cancellation finds no task`);
      if (outcome?.ok !== true) return;
      this.#cancelled.add(serial);
      this.#oracle.refused(agent, serial);
      this.#expectOneEnd(agent, serial);
    };
  }

  #expectOneEnd(agent: string, serial: number): void {
    if (this.#acknowledged.has(serial) && this.#cancelled.has(serial))
      throw new Violation(name, `${agent} has acknowledged both serial ${serial} and its cancellation`);
  }
}

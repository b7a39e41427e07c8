import { isBranch, readInstanceName } from '../../node/agents/model/branch.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import { resultWritesIn } from './results-on-disk.ts';

/** A step of an agent, or of one of its branches, that has the result of a task. */
interface Step {
  instance: string;
  sequence: number;
}

/** Finds the tasks of some agents that may take effect more than once, because their results were forgotten. */
export class ForgottenResults implements Observer {
  /** Is told when a task gets a step after an earlier one was forgotten. */
  onRepeated: ((agent: string, task: string) => void) | undefined;
  readonly #agents: readonly string[];
  readonly #resultsMax: number;
  /** How often the code of an agent or of a branch began each task. */
  readonly #runs = new Map<string, number>();
  readonly #steps = new Map<string, Step[]>();
  /** The highest sequence of each agent and branch. */
  readonly #newest = new Map<string, number>();

  /** No two tasks of these agents may have the same id. */
  constructor(agents: readonly string[], resultsMax: number) {
    this.#agents = agents;
    this.#resultsMax = resultsMax;
  }

  #isWatched(instance: string): boolean {
    return this.#agents.includes(isBranch(instance) ? readInstanceName(instance).agent : instance);
  }

  began(_node: NodeId, instance: string, task: string): void {
    if (this.#isWatched(instance)) this.#runs.set(task, (this.#runs.get(task) ?? 0) + 1);
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const { agent: instance, result } of resultWritesIn(writes)) {
      if (result === undefined || !this.#isWatched(instance)) continue;
      const { task, sequence } = result;
      this.#newest.set(instance, Math.max(sequence, this.#newest.get(instance) ?? 0));
      // A task that was only begun, or is dead-lettered, has no effect that could be repeated.
      if (result.tries !== undefined || result.aside !== undefined) continue;
      const steps = this.#steps.get(task) ?? [];
      if (steps.some((step) => step.sequence === sequence && step.instance === instance)) continue;
      this.#steps.set(task, [...steps, { instance, sequence }]);
      if (steps.some((step) => sequence - step.sequence >= this.#resultsMax)) this.onRepeated?.(instance, task);
    }
  }

  /**
   * How often a task may have taken effect. Each run may count if the task got a second result after the first was
   * forgotten, or if a branch has forgotten it, so that a merge cannot know that both sides did it.
   */
  effectsMax(task: string): number {
    const steps = this.#steps.get(task) ?? [];
    const isForgotten = ({ instance, sequence }: Step): boolean => {
      const newest = isBranch(instance) ? (this.#newest.get(instance) ?? 0) : 0;
      return Math.max(newest, ...steps.map((other) => other.sequence)) - sequence >= this.#resultsMax;
    };
    return steps.some(isForgotten) ? Math.max(1, this.#runs.get(task) ?? 0) : 1;
  }
}

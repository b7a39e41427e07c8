import type { AcknowledgedByMajority } from '../../checkers/anytime/acknowledged-by-majority.ts';
import { Violation } from '../../engine/checker.ts';
import { type FactOf, type FlowChecker, marksIn } from '../facts.ts';

/**
 * A function, the gateway and a reader learn of a value only when a majority of the holders has it on disk. So nothing
 * that follows a step begins before the step is durable.
 */
export class DurableFirst implements FlowChecker {
  readonly name = 'anytime-durable-first';
  readonly #disks: Pick<AcknowledgedByMajority, 'isDurable'>;
  /** By agent and mark: the tasks whose steps have stored it, until one of them is known to be durable. */
  readonly #tasks = new Map<string, string[] | 'durable'>();

  constructor(disks: Pick<AcknowledgedByMajority, 'isDurable'>) {
    this.#disks = disks;
  }

  stored({ agent, task, text }: FactOf<'stored'>): void {
    for (const mark of marksIn(text)) {
      const tasks = this.#tasks.get(`${agent} ${mark}`) ?? [];
      if (tasks !== 'durable') this.#tasks.set(`${agent} ${mark}`, [...tasks, task]);
    }
  }

  saw({ at, action, value }: FactOf<'saw'>): void {
    this.#judge(at.agent, value, `a function on ${at.node} goes on after ${action}`);
  }

  answerKept({ at, request, answer }: FactOf<'answerKept'>): void {
    this.#judge(at.agent, answer, `the gateway of ${at.node} takes the answer to ${request} for kept`);
  }

  read({ agent, run, page }: FactOf<'read'>): void {
    this.#judge(agent, JSON.stringify(page), `a reader gets a piece of ${run}`);
  }

  #judge(agent: string, text: string, what: string): void {
    for (const mark of marksIn(text)) {
      const tasks = this.#tasks.get(`${agent} ${mark}`) ?? [];
      if (tasks !== 'durable' && !tasks.some((task) => this.#disks.isDurable(agent, task)))
        throw new Violation(this.name, `${what}, and no majority of the holders of ${agent} has ${mark}`);
      this.#tasks.set(`${agent} ${mark}`, 'durable');
    }
  }
}

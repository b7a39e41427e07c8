import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../../node/kernel/interface/event.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

interface Given {
  tasks: Set<string>;
  isRecalled: boolean;
}

/**
 * A host that recalls tasks from an agent's code waits for their return before it gives the code anything else,
 * unless the code is idle. Otherwise a new task would overtake the recalled ones, however urgent these are.
 */
export class RecalledFirst implements Checker {
  readonly name = 'anytime-recalled-first';
  /** For each node and agent, the tasks that the code was given and has not answered. */
  readonly #givenTasks = new Map<string, Given>();

  happened(node: NodeId, event: Event): void {
    if (event.type === 'agentFailed') this.#givenTasks.delete(keyOf(node, event.agent));
    else if (event.type === 'taskRan') this.#givenTasks.get(keyOf(node, event.agent))?.tasks.delete(event.task);
    else if (event.type === 'tasksReturned') {
      const given = this.#givenTasks.get(keyOf(node, event.agent));
      if (given === undefined) return;
      for (const task of event.tasks) given.tasks.delete(task);
      if (event.cause === 'recall') given.isRecalled = false;
    }
  }

  did(node: NodeId, effect: Effect): void {
    if (effect.type === 'startAgent' || effect.type === 'stopAgent') this.#givenTasks.delete(keyOf(node, effect.agent));
    else if (effect.type === 'recallTasks') {
      const given = this.#givenTasks.get(keyOf(node, effect.agent));
      if (given !== undefined) given.isRecalled = true;
    } else if (effect.type === 'runTask') this.#give(node, effect.agent, effect.task);
  }

  ended(node: NodeId): void {
    for (const key of this.#givenTasks.keys()) if (key.startsWith(`${node} `)) this.#givenTasks.delete(key);
  }

  #give(node: NodeId, agent: string, task: string): void {
    const key = keyOf(node, agent);
    const given = this.#givenTasks.get(key) ?? { tasks: new Set(), isRecalled: false };
    if (given.isRecalled && given.tasks.size > 0) {
      const tasks = [...given.tasks].join(', ');
      throw new Violation(
        this.name,
        `${node} gives ${agent} ${task} while it waits for what it asked back of ${tasks}`,
      );
    }
    given.tasks.add(task);
    this.#givenTasks.set(key, given);
  }
}

const keyOf = (node: NodeId, agent: string): string => `${node} ${agent}`;

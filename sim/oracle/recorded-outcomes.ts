import { isBranch, readInstanceName } from '../../node/agents/model/branch.ts';
import { isOver } from '../../node/agents/tasks/result-table.ts';
import type { EffectOf, Write } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import { resultWritesIn } from './results-on-disk.ts';

/**
 * The outcomes of tasks that reached a disk in the majority's history of some autonomous agents, by a step of its own
 * or by a merge. A client that a branch has answered does not see them.
 */
export class RecordedOutcomes implements Observer {
  readonly #agents: readonly string[];
  readonly #resultsMax: number;
  readonly #endedTasks = new Set<string>();
  readonly #refusedTasks = new Set<string>();
  readonly #forgetfulAgents = new Set<string>();
  readonly #forkedBranches = new Set<string>();

  /** No two tasks of these agents may have the same id. */
  constructor(agents: readonly string[], resultsMax: number) {
    this.#agents = agents;
    this.#resultsMax = resultsMax;
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const { agent: instance, result } of resultWritesIn(writes)) {
      const { agent } = readInstanceName(instance);
      if (result === undefined || !this.#agents.includes(agent)) continue;
      if (result.sequence > this.#resultsMax) this.#forgetfulAgents.add(agent);
      if (isBranch(instance) || !isOver(result)) continue;
      this.#endedTasks.add(result.task);
      if (!result.ok) this.#refusedTasks.add(result.task);
    }
  }

  reported(_node: NodeId, { kind, details }: EffectOf<'report'>['report']): void {
    if (kind === 'branchEnded' && details['outcome'] === 'forked') this.#forkedBranches.add(String(details['branch']));
  }

  hasEnded(task: string): boolean {
    return this.#endedTasks.has(task);
  }

  /** Whether the task failed or was cancelled. That outcome stands, even if a branch has done the task. */
  isRefused(task: string): boolean {
    return this.#refusedTasks.has(task);
  }

  /** Whether the agent or one of its branches has taken more steps than it remembers results of. */
  mayHaveForgotten(agent: string): boolean {
    return this.#forgetfulAgents.has(agent);
  }

  /** Whether a part of the branch became a fork, so that its outcomes were not adopted. */
  hasFork(branch: string): boolean {
    return this.#forkedBranches.has(branch);
  }
}

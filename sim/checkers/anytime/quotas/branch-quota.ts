import type { Effect } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/** The log never lists more open branches and forks of an agent than its limit. */
export class BranchQuota implements Checker {
  readonly name = 'anytime-branch-quota';
  readonly #branchesMax: number;
  readonly #listed = new Map<unknown, Set<string>>();
  #index = 0;

  constructor(branchesMax: number) {
    this.#branchesMax = branchesMax;
  }

  /** Reports are read before they wait for the disk, where a crash would lose them. */
  queued(node: NodeId, effect: Effect): void {
    if (effect.type !== 'report' || effect.report.index <= this.#index) return;
    const { index, kind, details } = effect.report;
    const { agent, branch, number, outcome } = details;
    this.#index = index;
    const id = `${String(branch)}#${String(number)}`;
    if (kind === 'agentDeleted') this.#listed.delete(agent);
    if (kind === 'forkDeleted' || (kind === 'branchEnded' && outcome !== 'forked')) this.#listed.get(agent)?.delete(id);
    if (kind !== 'branchFound') return;
    const listed = (this.#listed.get(agent) ?? new Set<string>()).add(id);
    this.#listed.set(agent, listed);
    if (listed.size > this.#branchesMax)
      throw new Violation(
        this.name,
        `${node} lists ${listed.size} branches of ${String(agent)}, at most ${this.#branchesMax}`,
      );
  }
}

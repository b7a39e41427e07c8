import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import { isLeftover } from '../model/agent-loss.ts';
import type { Holder } from '../replication/holder.ts';

/**
 * Reports a replica on this node that is newer than the step from which an operator let the agent continue while this
 * node was missing. The replica is kept until the node becomes a holder in a later epoch, which overwrites it.
 */
export class Leftovers {
  readonly #context: Context;
  readonly #holder: Holder;
  readonly #reportedIndexes = new Map<string, number>();

  constructor(context: Context, holder: Holder) {
    this.#context = context;
    this.#holder = holder;
  }

  /** Checks the replica after a log entry about the agent. */
  onDecided(id: string, agent: AgentRecord | undefined): void {
    if (agent?.loss === undefined) {
      this.#reportedIndexes.delete(id);
      return;
    }
    const { index, epoch, sequence } = agent.loss;
    if (this.#reportedIndexes.get(id) === index) return;
    this.#reportedIndexes.set(id, index);
    const kept = this.#holder.kept(id);
    if (kept === undefined || !isLeftover(agent.loss, kept)) return;
    const text =
      `this node has step ${kept.sequence} of epoch ${kept.epoch} of ${id}. An operator accepted a loss, and the agent continued from step ` +
      `${sequence} of epoch ${epoch}, so the step here is ignored`;
    const details = { agent: id, epoch: kept.epoch, sequence: kept.sequence, bytes: kept.state.length };
    reportLocally(this.#context, 'agentLeftover', text, { ...details, wentOnFrom: { epoch, sequence } });
  }
}

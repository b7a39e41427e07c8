import type { Write } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/**
 * An epoch continues the last active one, and never the unacknowledged steps of an earlier host. Clients notice
 * such a mistake only if the epoch that is passed over has acknowledged a task.
 */
export class EpochLineage implements Checker {
  readonly name = 'anytime-epoch-lineage';
  readonly #ledger: Pick<Ledger, 'agents'>;
  /** The highest epoch in which a state was on a disk, by agent, sequence and checksum. */
  readonly #epochs = new Map<string, number>();
  /** The highest epoch of each agent with a step on a disk. */
  readonly #newest = new Map<string, number>();

  constructor(ledger: Pick<Ledger, 'agents'>) {
    this.#ledger = ledger;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of holderWritesIn(writes)) {
      if (record === undefined || record.epoch === 0) continue;
      const { epoch, sequence, checksum } = record;
      const state = `${agent} ${sequence} ${checksum}`;
      const from = this.#epochs.get(state);
      if (epoch > (this.#newest.get(agent) ?? 0)) {
        this.#newest.set(agent, epoch);
        if (from !== undefined) this.#judge(node, agent, epoch, { epoch: from, sequence });
      }
      if (epoch > (from ?? 0)) this.#epochs.set(state, epoch);
    }
  }

  #judge(node: NodeId, agent: string, epoch: number, from: { epoch: number; sequence: number }): void {
    const { active, placement, createdAt = 0, wentOnAt = 0 } = this.#ledger.agents.get(agent) ?? {};
    if (active === undefined || placement?.epoch !== epoch || from.epoch >= active.epoch) return;
    // An instance that continues may have repeated the earlier step in memory, and a namesake may repeat it anywhere.
    if (placement.host === active.host || from.epoch < createdAt) return;
    // An operator has chosen the step.
    if (wentOnAt > active.epoch) return;
    const step = `step ${from.sequence} of epoch ${from.epoch}`;
    throw new Violation(
      this.name,
      `${node} begins epoch ${epoch} of ${agent} with ${step}, though epoch ${active.epoch} was active since`,
    );
  }
}

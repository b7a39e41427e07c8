import type { Write } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/** Holders that have the same step of the same epoch have the same state, whichever changes led to it. */
export class SameState implements Checker {
  readonly name = 'anytime-same-state';
  /**
   * For each agent, the checksum of every step of its latest epoch that is on a disk, and the node that wrote the
   * step first.
   */
  readonly #steps = new Map<string, { epoch: number; sums: Map<number, { checksum: number; node: NodeId }> }>();

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of holderWritesIn(writes)) {
      if (record === undefined) continue;
      const { epoch, sequence, checksum } = record;
      // Steps of an older epoch are not compared, since other nodes may have replaced theirs by now.
      if (epoch > 0) this.#compare(node, agent, epoch, sequence, checksum);
    }
  }

  #compare(node: NodeId, agent: string, epoch: number, sequence: number, checksum: number): void {
    let steps = this.#steps.get(agent);
    if (steps === undefined || steps.epoch < epoch) this.#steps.set(agent, (steps = { epoch, sums: new Map() }));
    if (steps.epoch > epoch) return;
    const first = steps.sums.get(sequence);
    if (first === undefined) steps.sums.set(sequence, { checksum, node });
    else if (first.checksum !== checksum) {
      const what = `${node} and ${first.node} keep different states as step ${sequence} of epoch ${epoch} of ${agent}`;
      throw new Violation(this.name, what);
    }
  }
}

import type { Write } from '../../../../node/core/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../../node/core/interface/operation.ts';
import type { NodeId } from '../../../../node/core/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/**
 * A read returns only a step that a majority of the holders has on disk. The clients' history shows a dirty read only
 * in the rare run that loses the step right afterwards.
 */
export class DurableRead implements Checker {
  readonly name = 'anytime-durable-read';
  /** The checkers of the other clusters in a run with sites: a read may be passed on to one of them. */
  others: readonly DurableRead[] = [];
  readonly #ledger: Pick<Ledger, 'placement'>;
  /** The newest step that was on each disk, by agent and epoch. */
  readonly #sequences = new Map<string, Map<NodeId, number>>();

  constructor(ledger: Pick<Ledger, 'placement'>) {
    this.#ledger = ledger;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of holderWritesIn(writes)) {
      if (record === undefined) continue;
      const key = `${agent}#${record.epoch}`;
      const known = this.#sequences.get(key);
      if (known === undefined) this.#sequences.set(key, new Map([[node, record.sequence]]));
      else known.set(node, Math.max(record.sequence, known.get(node) ?? 0));
    }
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type !== 'state' || !outcome.ok) return;
    const { agent, epoch, sequence, provisional } = outcome.result as Results['state'];
    if (provisional) return;
    // Each cluster numbers its epochs by its own log, so an agent that has moved may have had the same one in two.
    const counts = [this, ...this.others].flatMap((cluster) => cluster.#count(agent, epoch, sequence) ?? []);
    const [first] = counts;
    if (first === undefined || counts.some(({ having, holders }) => 2 * having > holders)) return;
    const step = `step ${sequence} of epoch ${epoch} of ${agent}`;
    throw new Violation(this.name, `${node} returned ${step}, which is on ${first.having} of ${first.holders} holders`);
  }

  /** How many holders have a step; undefined if this cluster's log does not have its epoch. */
  #count(agent: string, epoch: number, sequence: number): { having: number; holders: number } | undefined {
    const holders = this.#ledger.placement(agent, epoch)?.holders;
    if (holders === undefined) return undefined;
    const sequences = this.#sequences.get(`${agent}#${epoch}`);
    const having = holders.filter((holder) => (sequences?.get(holder) ?? -1) >= sequence).length;
    return { having, holders: holders.length };
  }
}

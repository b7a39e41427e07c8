import type { Write } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, Outcome, Results } from '../../../../node/kernel/interface/operation.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/**
 * A read returns only a step that a majority of the holders has on disk, and only after a majority has confirmed its
 * epoch since the read was asked. The clients' history shows a dirty read only in the rare run that loses the step right
 * afterwards, and a stale one only if it reaches a deposed host just after its successor's first step.
 */
export class DurableRead implements Checker {
  readonly name = 'anytime-durable-read';
  /** The checkers of the other clusters in a run with sites: a read may be passed on to one of them. */
  others: readonly DurableRead[] = [];
  readonly #ledger: Pick<Ledger, 'placement'>;
  /** The newest step that was on each disk, by agent and epoch. */
  readonly #sequences = new Map<string, Map<NodeId, number>>();
  /** When each holder last confirmed an epoch, by agent and epoch. */
  readonly #confirmedMs = new Map<string, Map<NodeId, number>>();
  /** When each open read was asked, by request. */
  readonly #askedMs = new Map<string, number>();
  readonly #nowMs: () => number;

  /** `nowMs`: the world's time, which all clusters of a run share. */
  constructor(ledger: Pick<Ledger, 'placement'>, nowMs: () => number) {
    this.#ledger = ledger;
    this.#nowMs = nowMs;
  }

  asked(_node: NodeId, request: string, operation: Operation): void {
    if (operation.type === 'state') this.#askedMs.set(request, this.#nowMs());
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type !== 'confirmed' || !body.standing) return;
    const key = `${body.agent}#${body.epoch}`;
    this.#confirmedMs.set(key, (this.#confirmedMs.get(key) ?? new Map<NodeId, number>()).set(node, this.#nowMs()));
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

  answered(node: NodeId, request: string, operation: Operation, outcome: Outcome): void {
    if (operation.type !== 'state') return;
    const askedMs = this.#askedMs.get(request) ?? 0;
    this.#askedMs.delete(request);
    if (!outcome.ok) return;
    const read = outcome.result as Results['state'];
    if (read.provisional) return;
    // Each cluster numbers its epochs by its own log, so an agent that has moved may have had the same one in two.
    const clusters = [this, ...this.others].filter((cluster) => cluster.#ledger.placement(read.agent, read.epoch));
    const flaws = clusters.map((cluster) => cluster.#whatIsWrong(read, askedMs));
    if (flaws.length === 0 || flaws.includes(undefined)) return;
    const step = `step ${read.sequence} of epoch ${read.epoch} of ${read.agent}`;
    throw new Violation(this.name, `${node} returned ${step}, which ${flaws[0]}`);
  }

  #whatIsWrong({ agent, epoch, sequence }: Results['state'], askedMs: number): string | undefined {
    const { host, holders = [] } = this.#ledger.placement(agent, epoch) ?? {};
    const sequences = this.#sequences.get(`${agent}#${epoch}`);
    const having = holders.filter((holder) => (sequences?.get(holder) ?? -1) >= sequence).length;
    if (2 * having <= holders.length) return `is on ${having} of ${holders.length} holders`;
    const confirmedMs = this.#confirmedMs.get(`${agent}#${epoch}`);
    // The host needs no message to ask itself.
    const confirmed = holders.filter((holder) => holder === host || (confirmedMs?.get(holder) ?? -1) >= askedMs).length;
    if (2 * confirmed > holders.length) return undefined;
    return `${confirmed} of ${holders.length} holders have confirmed since the read was asked`;
  }
}

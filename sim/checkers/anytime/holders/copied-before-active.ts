import { majorityOf } from '../../../../consensus/quorum.ts';
import type { Report, Write } from '../../../../node/kernel/interface/effect.ts';
import type { Message, NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/**
 * An epoch becomes active only when its state has reached the disks of a majority of its holders. The next recovery
 * asks only these holders, so it would miss a state that they get later.
 */
export class CopiedBeforeActive implements Checker {
  readonly name = 'anytime-copied-before-active';
  readonly #ledger: Pick<Ledger, 'placement'>;
  /** The highest epoch in which a state was on a disk, by node and agent. */
  readonly #epochs = new Map<string, number>();

  constructor(ledger: Pick<Ledger, 'placement'>) {
    this.#ledger = ledger;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of holderWritesIn(writes)) {
      const place = `${node} ${agent}`;
      if (record !== undefined && record.epoch > (this.#epochs.get(place) ?? 0)) this.#epochs.set(place, record.epoch);
    }
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'activate') this.#judge(`${node} asks to activate`, body.agent, body.epoch);
  }

  /** A host that leads sends no request. */
  reported(_node: NodeId, { kind, details }: Report): void {
    if (kind === 'agentActive') this.#judge('the log activates', String(details['agent']), Number(details['epoch']));
  }

  #judge(act: string, agent: string, epoch: number): void {
    const holders = this.#ledger.placement(agent, epoch)?.holders;
    if (holders === undefined) return;
    const having = holders.filter((holder) => (this.#epochs.get(`${holder} ${agent}`) ?? 0) >= epoch);
    if (having.length >= majorityOf(holders.length)) return;
    const where = `${having.length} of ${holders.length} holders`;
    throw new Violation(this.name, `${act} epoch ${epoch} of ${agent}, whose state is on the disks of ${where}`);
  }
}

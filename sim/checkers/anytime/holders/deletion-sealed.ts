import type { EffectOf, Write } from '../../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';
import type { Ledger } from '../../../oracle/ledger.ts';
import { holderWritesIn } from '../../../oracle/written.ts';

/** Share of the fence that must have passed: the leader's clock may run up to a fifth too fast. */
const clockShare = 0.8;

interface Times {
  nowMs(): number;
  /** When the entry with this index was first on a disk, ms. */
  proposedMs(index: number): number;
  /** Time after which a host that hears no leader has stopped, ms. */
  fenceMs: number;
}

/**
 * A leader calls a deleted or replaced agent gone only when its unsealed holders are no majority, so that a host that
 * missed the deletion cannot acknowledge a task, or when such a host has had the time to stop.
 */
export class DeletionSealed implements Checker {
  readonly name = 'anytime-deletion-sealed';
  readonly #ledger: Pick<Ledger, 'deletions'>;
  readonly #times: Times;
  /** When a seal was first on a disk, by node, agent and epoch. */
  readonly #sealedMs = new Map<string, number>();

  constructor(ledger: Pick<Ledger, 'deletions'>, times: Times) {
    this.#ledger = ledger;
    this.#times = times;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    for (const { agent, record } of holderWritesIn(writes)) {
      if (record === undefined) continue;
      const { sealedEpoch, epoch } = record;
      // Most of these writes are steps of the epoch that is sealed.
      if (sealedEpoch === epoch) continue;
      const seal = `${node} ${agent} ${sealedEpoch}`;
      if (!this.#sealedMs.has(seal)) this.#sealedMs.set(seal, this.#times.nowMs());
    }
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'agentGone') return;
    const { agent, index: deletedAt } = details as { agent: string; index: number };
    const deletion = this.#ledger.deletions.get(agent);
    if (deletion?.index !== deletedAt) return;
    const { proposedMs, fenceMs } = this.#times;
    const goneMs = proposedMs(index);
    if (goneMs - proposedMs(deletion.earlier[0] ?? deletedAt) >= clockShare * fenceMs) return;
    const isSealed = (node: NodeId, epoch: number): boolean =>
      (this.#sealedMs.get(`${node} ${agent} ${epoch}`) ?? Number.POSITIVE_INFINITY) <= goneMs;
    const epochs = [...deletion.earlier, deletedAt];
    const unsealed = deletion.holders.filter((node) => !epochs.some((epoch) => isSealed(node, epoch)));
    if (2 * unsealed.length <= deletion.holders.length) return;
    const text = `entry ${index} calls ${agent} gone while ${unsealed.join(', ')}, a majority of its holders, are not sealed`;
    throw new Violation(this.name, text);
  }
}

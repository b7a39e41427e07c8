import type { Write } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import { logWritesIn } from './written.ts';

/** Records when each entry of the log was proposed: it may be committed much later, by another leader. */
export class ProposalTimes implements Observer {
  readonly #nowMs: () => number;
  readonly #raftIndexOf: (index: number) => number;
  readonly #entries = new Map<number, { term: number; atMs: number }>();

  /** `raftIndexOf`: translates the index that a report names. */
  constructor(nowMs: () => number, raftIndexOf = (index: number) => index) {
    this.#raftIndexOf = raftIndexOf;
    this.#nowMs = nowMs;
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      if (write.type !== 'entry') continue;
      const { index, term } = write.entry;
      if (term > (this.#entries.get(index)?.term ?? 0)) this.#entries.set(index, { term, atMs: this.#nowMs() });
    }
  }

  /** Time at which the last entry with this index was first on a disk, ms. */
  of(index: number): number {
    return this.#entries.get(this.#raftIndexOf(index))?.atMs ?? this.#nowMs();
  }
}

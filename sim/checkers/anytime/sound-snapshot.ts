import { crc32 } from 'node:zlib';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { snapshotDataOf } from '../../../node/kernel/log/log-records.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { entryOf, logWritesIn } from '../../oracle/written.ts';

/**
 * The data of every snapshot is the state at the snapshot's index: all disks have the same one there. The log on the same
 * disk has the snapshot's term at that index.
 */
export class SoundSnapshot implements Checker {
  readonly name = 'anytime-sound-snapshot';
  readonly #indexOf: (data: Uint8Array) => number;
  /** For each index, the checksum of the first snapshot, and the node that had it. */
  readonly #first = new Map<number, { sum: number; node: NodeId }>();

  /** `indexOf`: the last log index that a state machine had applied when its state was encoded; throws on other data. */
  constructor(indexOf: (data: Uint8Array) => number) {
    this.#indexOf = indexOf;
  }

  durable(node: NodeId, writes: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const record = logWritesIn(writes).findLast((write) => write.type === 'snapshot')?.record;
    if (record === undefined) return;
    const { index, term, base } = record;
    const entry = read(keys.entry(index));
    const logTerm = base.index === index ? base.term : entry && entryOf(entry).term;
    if (logTerm !== term) {
      const found = logTerm === undefined ? 'no entry' : `term ${logTerm}`;
      throw new Violation(
        this.name,
        `${node} has a snapshot of index ${index} and term ${term}; its log has ${found} there`,
      );
    }
    const data = snapshotDataOf(record, read);
    const sum = crc32(data);
    const first = this.#first.get(index);
    if (first === undefined) this.#expectIndex(node, index, data);
    if (first === undefined) this.#first.set(index, { sum, node });
    else if (first.sum !== sum) {
      throw new Violation(this.name, `the snapshots of ${first.node} and ${node} differ, both of index ${index}`);
    }
  }

  #expectIndex(node: NodeId, index: number, data: Uint8Array): void {
    let applied: number | undefined;
    try {
      applied = this.#indexOf(data);
    } catch (error) {
      throw new Violation(this.name, `the snapshot of ${node} of index ${index} cannot be read: ${String(error)}`);
    }
    if (applied !== index)
      throw new Violation(this.name, `${node} has the state of ${applied} as a snapshot of ${index}`);
  }
}

/** Raft's index of the last entry in a snapshot of the cluster state, whose head is JSON after its length. */
export function clusterStateIndexOf(data: Uint8Array): number {
  const headBytes = new DataView(data.buffer, data.byteOffset, data.byteLength).getUint32(0);
  const { index, skipped = 0 } = JSON.parse(fromBytes(data.subarray(4, 4 + headBytes))) as Record<string, number>;
  return Number(index) - skipped;
}

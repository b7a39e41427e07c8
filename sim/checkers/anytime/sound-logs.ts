import { decodeConfiguration } from '../../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import type { HardState } from '../../../consensus/persist.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import { type LogBase, noBase } from '../../../consensus/snapshot.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { logWritesIn } from '../../oracle/written.ts';
import type { CommittedByMajority } from './committed-by-majority.ts';

type Commits = Pick<CommittedByMajority, 'commitIndex' | 'termAt'>;

/** Raft's state on one disk. */
class DiskLog {
  hardState: HardState = { term: 0, vote: '' };
  base: LogBase = noBase;
  /** The term of each entry, by index. */
  readonly terms = new Map<number, number>();
  /** The voters of each configuration entry, by index. */
  readonly configurations = new Map<number, readonly NodeId[]>();
  snapshot: { index: number; voters: readonly NodeId[] } = { index: 0, voters: [] };

  /** Valid while the entries follow `base` without a gap. */
  get lastIndex(): number {
    return this.base.index + this.terms.size;
  }

  get voters(): readonly NodeId[] {
    const index = Math.max(0, ...this.configurations.keys());
    return (index > this.snapshot.index ? this.configurations.get(index) : undefined) ?? this.snapshot.voters;
  }

  termAt(index: number): number | undefined {
    return index === this.base.index ? this.base.term : this.terms.get(index);
  }

  put({ index, term, kind, data }: Entry): void {
    this.terms.set(index, term);
    if (kind === entryKinds.configuration) this.configurations.set(index, decodeConfiguration(data)?.voters ?? []);
    else this.configurations.delete(index);
  }

  remove(index: number): void {
    this.terms.delete(index);
    this.configurations.delete(index);
  }

  /** Whether the node would vote for a candidate with that log (paper, 5.4.1). */
  accepts(candidate: DiskLog): boolean {
    const ahead = (candidate.termAt(candidate.lastIndex) ?? 0) - (this.termAt(this.lastIndex) ?? 0);
    return ahead > 0 || (ahead === 0 && candidate.lastIndex >= this.lastIndex);
  }
}

/**
 * All nodes may restart after any write, so the disks alone must keep Raft's invariants (paper, figure 3):
 *
 * - A term never goes back, and a vote never changes within its term.
 * - Log matching: a log has no gap, and an entry has the same predecessor in all logs.
 * - Leader completeness: no node that lacks a committed entry could be elected by the voters in its own log.
 *
 * Other checkers report the damage that follows from a violation, which takes a further crash or election at the right
 * moment. This checker knows no restored or recovered disks, so only runs of consensus alone have it.
 */
export class SoundLogs implements Checker {
  readonly name = 'anytime-sound-logs';
  readonly #commits: Commits;
  readonly #disks = new Map<NodeId, DiskLog>();
  /** The term of the predecessor of each entry, by the entry's term and index. */
  readonly #predecessors = new Map<number, Map<number, number>>();

  constructor(commits: Commits) {
    this.#commits = commits;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    const disk = this.#diskOf(node);
    for (const { key, value } of writes) {
      if (key === keys.hardState && value) this.#onHardState(node, disk, fromJson(fromBytes(value)) as HardState);
    }
    const changed: number[] = [];
    for (const write of logWritesIn(writes)) {
      if (write.type === 'term') continue;
      if (write.type === 'snapshot') {
        const { index, base, configuration } = write.record;
        disk.base = base;
        disk.snapshot = { index, voters: configuration.voters };
      } else if (write.type === 'entry') disk.put(write.entry);
      else disk.remove(write.index);
      changed.push(write.type === 'snapshot' ? disk.base.index : write.index);
    }
    for (const index of changed) {
      this.#expectPredecessor(node, disk, index);
      this.#expectPredecessor(node, disk, index + 1);
    }
    if (changed.length > 0) this.#expectCompleteLeaders();
  }

  #diskOf(node: NodeId): DiskLog {
    return this.#disks.getOrInsertComputed(node, () => new DiskLog());
  }

  #onHardState(node: NodeId, disk: DiskLog, next: HardState): void {
    const { term, vote } = disk.hardState;
    if (next.term < term) throw new Violation(this.name, `${node} went back from term ${term} to ${next.term}`);
    if (next.term === term && vote !== '' && next.vote !== vote) {
      throw new Violation(this.name, `${node} changed its vote in term ${term} from ${vote} to ${next.vote || 'none'}`);
    }
    disk.hardState = next;
  }

  #expectPredecessor(node: NodeId, disk: DiskLog, index: number): void {
    const term = disk.terms.get(index);
    if (term === undefined) return;
    const found = index > disk.base.index ? disk.termAt(index - 1) : undefined;
    if (found === undefined)
      throw new Violation(this.name, `${node} has entry ${index} apart from the rest of its log`);
    const expected = this.#predecessors.getOrInsertComputed(term, () => new Map()).getOrInsert(index, found);
    if (found === expected) return;
    const what = `${node} has entry ${index} of term ${term} behind an entry of term ${found}`;
    throw new Violation(this.name, `${what}; it was first written behind one of term ${expected}`);
  }

  #expectCompleteLeaders(): void {
    const { commitIndex } = this.#commits;
    const term = this.#commits.termAt(commitIndex);
    if (term === undefined) return;
    for (const [node, disk] of this.#disks) {
      if (disk.snapshot.index >= commitIndex || disk.termAt(commitIndex) === term) continue;
      const { voters } = disk;
      const granters = voters.filter((voter) => this.#diskOf(voter).accepts(disk));
      if (granters.length < majorityOf(voters.length)) continue;
      const what = `${node} lacks the committed entry ${commitIndex} of term ${term}`;
      throw new Violation(
        this.name,
        `${what}, and ${granters.join(', ')} of its ${voters.length} voters could elect it`,
      );
    }
  }
}

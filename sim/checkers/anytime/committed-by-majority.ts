import { decodeConfiguration, encodeConfiguration } from '../../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import { majorityOf } from '../../../consensus/quorum.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import type { SnapshotRecord } from '../../../node/kernel/log/log-records.ts';
import type { Message, NodeId } from '../../../node/kernel/wire/message.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { logWritesIn } from '../../oracle/written.ts';

/** The log on one disk. */
interface DiskLog {
  term: number;
  /** The last index that the snapshot covers. */
  coveredIndex: number;
  /** The term of each entry. */
  terms: Map<number, number>;
  /** Entries that reached the disk when its node was in a later term already. */
  late: Set<number>;
}

/** A change of members in some log. */
interface Members {
  index: number;
  term: number;
  voters: readonly NodeId[];
  /** Voters and learners, as the entry has them. */
  text: string;
}

/** A claim that nothing on the disks confirms yet. */
interface Doubt {
  index: number;
  term: number;
  /** The nodes whose disk had the entry when the leader called it committed. Later writes do not count. */
  having: readonly NodeId[];
  /** Number of batches that its node has written since. */
  batches: number;
}

/**
 * A write may be in progress when a leader counts by voters that it has just proposed. The next one contains the
 * proposal.
 */
const batchesMax = 2;

/**
 * What a leader calls committed is on the disks of a majority of the voters in force at that index, where it arrived in
 * its own term: an entry that a later leader has copied to a majority can still be replaced (Ongaro 2014, §3.6.2). The
 * same holds for the last entry of each snapshot, which names the voters at its index.
 */
export class CommittedByMajority implements Checker {
  readonly name = 'anytime-committed-by-majority';
  readonly #disks = new Map<NodeId, DiskLog>();
  /** Changes of members in any log that are not known to be committed, by index. */
  #proposed: Members[] = [];
  /** Committed changes of members, by index. */
  readonly #members: Members[] = [];
  /** The term of each committed entry. */
  readonly #terms = new Map<number, number>();
  /** For each leader, in the order of their indexes. */
  readonly #doubts = new Map<NodeId, Doubt[]>();
  /** The terms, by index, of entries that a crashed leader may have committed under a configuration that it never wrote. */
  readonly #orphanedTerms = new Map<number, number>();
  #commitIndex = 0;

  /** The highest index that is known to be committed. */
  get commitIndex(): number {
    return this.#commitIndex;
  }

  /** The term of the committed entry at an index; undefined until the disks have confirmed it. */
  termAt(index: number): number | undefined {
    return this.#terms.get(index);
  }

  ended(node: NodeId): void {
    for (const doubt of this.#doubts.get(node) ?? []) {
      if (!this.#meetsEveryMajority(doubt)) continue;
      for (const [index, term] of this.#diskWith(doubt.index, doubt.term)?.terms ?? [])
        if (index > this.#commitIndex && index <= doubt.index) this.#orphanedTerms.set(index, term);
    }
    this.#doubts.delete(node);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    // A relay repeats what its leader said.
    if (message.type !== 'appendRequest' || message.body.leader !== '') return;
    const { term, commitIndex, entries } = message.body;
    for (const entry of entries) this.#learnMembers(entry);
    if (commitIndex <= this.#commitIndex) return;
    // An entry that is not on the leader's own disk yet is one that the leader has made in this term.
    const claim = { index: commitIndex, term: this.#diskOf(node).terms.get(commitIndex) ?? term };
    if (this.#confirm(node, claim)) return;
    const doubts = this.#doubts.get(node) ?? [];
    if (commitIndex <= (doubts.at(-1)?.index ?? 0)) return;
    const having = this.#having([...this.#disks.keys()], claim.index, claim.term);
    this.#doubts.set(node, [...doubts, { ...claim, having, batches: 0 }]);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    const disk = this.#diskOf(node);
    const termBefore = disk.term;
    for (const write of logWritesIn(writes)) {
      if (write.type === 'term') disk.term = write.term;
      else if (write.type === 'snapshot') this.#onSnapshot(node, disk, write.record);
      else this.#onEntry(disk, termBefore, write.index, write.type === 'entry' ? write.entry : undefined);
    }
    const doubts = this.#doubts.get(node)?.filter((doubt) => !(this.#confirm(node, doubt) && this.#wasEnough(doubt)));
    if (doubts === undefined) return;
    for (const doubt of doubts) if ((doubt.batches += 1) >= batchesMax) throw this.#refuted(node, doubt);
    if (doubts.length === 0) this.#doubts.delete(node);
    else this.#doubts.set(node, doubts);
  }

  #diskOf(node: NodeId): DiskLog {
    let disk = this.#disks.get(node);
    if (disk === undefined) {
      disk = { term: 0, coveredIndex: 0, terms: new Map(), late: new Set() };
      this.#disks.set(node, disk);
    }
    return disk;
  }

  #onEntry(disk: DiskLog, termBefore: number, index: number, entry: Entry | undefined): void {
    disk.late.delete(index);
    if (entry === undefined) {
      disk.terms.delete(index);
      return;
    }
    disk.terms.set(index, entry.term);
    if (termBefore > entry.term) disk.late.add(index);
    this.#learnMembers(entry);
  }

  #learnMembers({ index, term, kind, data }: Entry): void {
    if (kind !== entryKinds.configuration || index <= this.#commitIndex) return;
    if (this.#proposed.some((known) => known.index === index && known.term === term)) return;
    // The voters are filtered at each commit, which V8 does slowly with the frozen original.
    const voters = [...(decodeConfiguration(data)?.voters ?? [])];
    this.#proposed.push({ index, term, voters, text: fromBytes(data) });
    this.#proposed.sort((a, b) => a.index - b.index);
  }

  /** Judges a snapshot: a node only makes one of committed entries. */
  #onSnapshot(node: NodeId, disk: DiskLog, { index, term, configuration }: SnapshotRecord): void {
    const name = `${node} has a snapshot of index ${index} and term ${term}`;
    if (!this.#confirm(node, { index, term })) {
      // The leader may have counted by voters that are on no disk yet. Then its claim is judged by its next batches.
      const isClaimed = this.#doubts.values().some((doubts) => doubts.some((doubt) => doubt.index >= index));
      if (!isClaimed && this.#orphanedTerms.get(index) !== term)
        throw new Violation(this.name, `${name}, which is not committed`);
      disk.coveredIndex = index;
      return;
    }
    const committedTerm = this.#terms.get(index) ?? term;
    if (committedTerm !== term) throw new Violation(this.name, `${name}, where an entry of ${committedTerm} stands`);
    const text = fromBytes(encodeConfiguration(configuration));
    const members = this.#members.findLast((known) => known.index <= index)?.text;
    if (members !== text) throw new Violation(this.name, `${name} with the members ${text}; the log has ${members}`);
    disk.coveredIndex = index;
  }

  /** Whether an entry is committed that a node names as such. */
  #confirm(node: NodeId, { index, term }: { index: number; term: number }): boolean {
    if (index <= this.#commitIndex) return true;
    const { terms } = this.#diskWith(index, term) ?? {};
    if (terms === undefined) return false;
    const before = this.#proposed.filter(
      (members) => members.index <= index && terms.get(members.index) === members.term,
    );
    const inForce = before.at(-1) ?? this.#members.at(-1);
    // A leader counts by the last members in its log. If these have fewer voters, their proposal commits earlier entries.
    const own = this.#diskOf(node).terms;
    const later = this.#proposed.filter(
      (members) => members.index > index && (own.get(members.index) ?? term) === members.term,
    );
    const isEnough = ({ voters }: Members): boolean =>
      this.#having(voters, index, term).length >= majorityOf(voters.length);
    if (![...(inForce ? [inForce] : []), ...later].some(isEnough)) return false;
    for (let at = this.#commitIndex + 1; at <= index; at++) {
      const found = terms.get(at);
      if (found !== undefined) this.#terms.set(at, found);
    }
    this.#members.push(...before);
    this.#proposed = this.#proposed.filter((members) => members.index > index);
    this.#commitIndex = index;
    return true;
  }

  /** Whether the disks at the time of a claim were a majority of the voters at its index, or of later ones. */
  #wasEnough({ index, having }: Doubt): boolean {
    const inForce = this.#members.findLastIndex((known) => known.index <= index);
    return [...this.#members.slice(Math.max(inForce, 0)), ...this.#proposed].some(
      ({ voters }) => voters.filter((voter) => having.includes(voter)).length >= majorityOf(voters.length),
    );
  }

  /** Whether every majority includes a disk with the claimed entry, as it does if a change of one voter commits the entry. */
  #meetsEveryMajority({ index, having }: Doubt): boolean {
    const voters = this.#votersAt(index);
    return voters.filter((voter) => !having.includes(voter)).length < majorityOf(voters.length);
  }

  #votersAt(index: number): readonly NodeId[] {
    return [...this.#members, ...this.#proposed].findLast((known) => known.index <= index)?.voters ?? [];
  }

  /** A log on any disk that has an entry: the log is the same on all such disks up to there. */
  #diskWith(index: number, term: number): DiskLog | undefined {
    for (const disk of this.#disks.values()) if (disk.terms.get(index) === term) return disk;
    return undefined;
  }

  /** The voters whose disk got an entry in the entry's own term, or a snapshot that covers it. */
  #having(voters: readonly NodeId[], index: number, term: number): NodeId[] {
    return voters.filter((voter) => {
      const { terms, late, coveredIndex } = this.#diskOf(voter);
      return coveredIndex >= index || (terms.get(index) === term && !late.has(index));
    });
  }

  #refuted(node: NodeId, { index, term, having: disks }: Doubt): Violation {
    const voters = this.#votersAt(index);
    const having = voters.filter((voter) => disks.includes(voter));
    const where = `${having.length} of ${voters.length} voters (${having.join(', ')})`;
    return new Violation(
      this.name,
      `${node} calls index ${index} of term ${term} committed, which arrived on the disks of ${where} in that term`,
    );
  }
}

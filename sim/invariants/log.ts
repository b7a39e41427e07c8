import { decodeConfiguration } from '../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../consensus/entry.ts';
import type { HardState } from '../../consensus/persist.ts';
import { majorityOf } from '../../consensus/quorum.ts';
import { type LogBase, noBase } from '../../consensus/snapshot.ts';
import type { EffectOf, Write } from '../../node/kernel/interface/effect.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../node/lib/text.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { hashBytes } from '../engine/trace.ts';
import { type LogWrite, logWritesIn } from '../world/oracle/written.ts';
import type { CommittedByMajority } from './raft.ts';

interface Committed {
  term: number;
  leader: NodeId;
  /** Term of the leader that announced it. */
  leaderTerm: number;
}

/** What all nodes must report alike for an entry. */
interface Applied {
  atMs: number;
  kind: string;
  text: string;
  /** As JSON. */
  details: string;
}

const isSame = (one: Applied, other: Applied): boolean =>
  one.atMs === other.atMs && one.kind === other.kind && one.text === other.text && one.details === other.details;

const show = ({ atMs, kind, text, details }: Applied): string => `${kind} "${text}" ${details} at ${atMs} ms`;

interface Known {
  index: number;
  term: number;
  kind: number;
  data: Uint8Array;
}

/**
 * Committed entries never change, and every node applies the same commands in the same order (Ongaro 2014, §3.6).
 *
 * An entry counts as committed when a leader announces it with its commit index, as the log of that leader's term
 * has it. After that no disk may have another entry at that index or cut the log before it, and all nodes must
 * report the same for that index. There is one exception (Ongaro 2014, figure 3.7): the copy of a node that has not
 * reached that leader's term was not counted, and a late message of a leader in between may still replace it and
 * cut off what follows.
 */
export class SameLog implements Checker {
  readonly name = 'anytime-same-log';
  /** Hash of each entry that a leader sent or wrote, by term and index, which together identify the entry. */
  readonly #entries = new Map<number, Map<number, number>>();
  readonly #committedEntries = new Map<number, Committed>();
  readonly #terms = new Map<NodeId, Map<number, number>>();
  /** For each disk, the term of its hard state. */
  readonly #currentTerms = new Map<NodeId, number>();
  /** For each disk, the last index that its snapshot covers. */
  readonly #snapshotIndexes = new Map<NodeId, number>();
  readonly #reports = new Map<number, Applied[]>();
  /** For each node since its last start, the last index that it reported, and the number of reports for that index. */
  readonly #lastReports = new Map<NodeId, { index: number; count: number }>();
  #commitIndex = 0;

  /** The highest index that is known to be committed. */
  get commitIndex(): number {
    return this.#commitIndex;
  }

  started(node: NodeId, wiped: boolean): void {
    this.#lastReports.delete(node);
    if (!wiped) return;
    this.#terms.delete(node);
    this.#currentTerms.delete(node);
    this.#snapshotIndexes.delete(node);
  }

  sent(node: NodeId, _cluster: string, message: Message): void {
    if (message.type !== 'appendRequest') return;
    const { term: leaderTerm, commitIndex, entries } = message.body;
    for (const entry of entries) this.#learn(node, entry);
    const log = this.#terms.get(node);
    if (log === undefined) return;
    for (let index = this.#commitIndex + 1; index <= commitIndex; index++) {
      const term = log.get(index);
      // The leader's own disk may lag behind its followers. It is judged at the leader's next announcement.
      if (term === undefined) break;
      this.#committedEntries.set(index, { term, leader: node, leaderTerm });
      this.#commitIndex = index;
    }
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    const logWrites = logWritesIn(writes);
    if (logWrites.length === 0) return;
    let log = this.#terms.get(node);
    if (log === undefined) this.#terms.set(node, (log = new Map()));
    const cut: number[] = [];
    const covered = this.#learnCovered(node, logWrites);
    // The term before this batch counts: one batch may hold the late message and the news of the later term.
    const nodeTerm = this.#currentTerms.get(node) ?? Number.POSITIVE_INFINITY;
    let lowestTerm = Number.POSITIVE_INFINITY;
    for (const write of logWrites) {
      if (write.type === 'term') this.#currentTerms.set(node, write.term);
      else if (write.type === 'removal') {
        const { index } = write;
        const committed = this.#committedEntries.get(index);
        // Entries that a snapshot covers may be removed. The checker still remembers them, unless they came from
        // another leader.
        if (index <= covered) {
          if (committed !== undefined && log.get(index) !== committed.term) log.delete(index);
          continue;
        }
        // Only the removal of the committed entry itself counts. A former leader's entry at that index may go.
        if (log.get(index) === committed?.term) cut.push(index);
        log.delete(index);
      } else if (write.type === 'entry') {
        const { index, entry } = write;
        this.#learn(node, entry);
        lowestTerm = Math.min(lowestTerm, entry.term);
        if (!this.#isLate(index, nodeTerm, entry.term)) this.#expectCommitted(node, index, entry.term, log.get(index));
        log.set(index, entry.term);
      }
    }
    for (const index of cut) if (!this.#isLate(index, nodeTerm, lowestTerm)) this.#expectNotCut(node, index, log);
  }

  /** Whether a node and the entry that it writes are both of a term before the one in which this index was committed. */
  #isLate(index: number, nodeTerm: number, entryTerm: number): boolean {
    return Math.max(nodeTerm, entryTerm) < (this.#committedEntries.get(index)?.leaderTerm ?? 0);
  }

  #learnCovered(node: NodeId, writes: readonly LogWrite[]): number {
    for (const write of writes) if (write.type === 'snapshot') this.#snapshotIndexes.set(node, write.record.index);
    return this.#snapshotIndexes.get(node) ?? 0;
  }

  reported(node: NodeId, report: EffectOf<'report'>['report']): void {
    const { index } = report;
    if (index === 0) return;
    let last = this.#lastReports.get(node);
    if (last === undefined) this.#lastReports.set(node, (last = { index: 0, count: 0 }));
    if (index < last.index) throw new Violation(this.name, `${node} reported index ${index} after ${last.index}`);
    const count = index === last.index ? last.count : 0;
    last.index = index;
    last.count = count + 1;
    // Two fields are left out: `isHistory` depends on the node's start, and `replaces` on its own earlier reports.
    const applied = {
      atMs: report.atMs,
      kind: report.kind,
      text: report.text,
      details: JSON.stringify(report.details),
    };
    let known = this.#reports.get(index);
    if (known === undefined) this.#reports.set(index, (known = []));
    const expected = known[count];
    if (expected === undefined) known[count] = applied;
    else if (!isSame(applied, expected))
      throw new Violation(this.name, `${node} applied at ${index}: ${show(applied)}, others: ${show(expected)}`);
  }

  #learn(node: NodeId, { index, term, kind, data }: Known): void {
    let entries = this.#entries.get(term);
    if (entries === undefined) this.#entries.set(term, (entries = new Map()));
    const known = entries.get(index);
    const print = Math.imul(hashBytes(data), kind + 1);
    if (known === undefined) entries.set(index, print);
    else if (known !== print) {
      const text = new TextDecoder().decode(data.subarray(0, 300));
      throw new Violation(this.name, `${node} has another entry at term/index ${term}/${index}: ${kind} ${text}`);
    }
  }

  #expectCommitted(node: NodeId, index: number, term: number, before: number | undefined): void {
    const committed = this.#committedEntries.get(index);
    if (committed === undefined || before !== committed.term || term === committed.term) return;
    const what = `a committed entry at index ${index} (term ${committed.term}, announced by ${committed.leader})`;
    throw new Violation(this.name, `${node} replaced ${what} by one of term ${term}`);
  }

  /** Entries may be removed from the front of the log, but committed ones never from its end. */
  #expectNotCut(node: NodeId, index: number, log: ReadonlyMap<number, number>): void {
    if (!this.#committedEntries.has(index) || log.has(index)) return;
    for (const kept of log.keys()) if (kept > index) return;
    throw new Violation(this.name, `${node} cut its log before index ${index}, which is committed`);
  }
}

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

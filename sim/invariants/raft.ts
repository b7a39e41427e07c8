import { decodeConfiguration, encodeConfiguration } from '../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../consensus/entry.ts';
import type { RelayReport } from '../../consensus/message.ts';
import { majorityOf } from '../../consensus/quorum.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import { type SnapshotRecord, snapshotRecordIn } from '../../node/kernel/log/log-records.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Message, NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { entryOf, logWritesIn } from '../world/oracle/written.ts';

/**
 * In each term of a cluster at most one node sends append requests, itself or through relays (Ongaro 2014, §3.4:
 * election safety).
 */
export class OneLeaderPerTerm implements Checker {
  readonly name = 'anytime-one-leader-per-term';
  /** By cluster and term. */
  readonly #leaders = new Map<string, Map<number, NodeId>>();
  #highest = 0;
  #leader: NodeId | undefined;

  /** The highest term that had a leader, with that leader. */
  get leader(): { node: NodeId; term: number } | undefined {
    return this.#leader === undefined ? undefined : { node: this.#leader, term: this.#highest };
  }

  /** Number of terms that had a leader. */
  get terms(): number {
    return this.#leaders.values().reduce((sum, { size }) => sum + size, 0);
  }

  sent(from: NodeId, cluster: string, message: Message): void {
    if (message.type !== 'appendRequest') return;
    const { term } = message.body;
    // A relay names the leader for which it passes the request on.
    const node = message.body.leader || from;
    let leaders = this.#leaders.get(cluster);
    if (leaders === undefined) this.#leaders.set(cluster, (leaders = new Map()));
    const leader = leaders.get(term);
    if (leader === undefined) leaders.set(term, node);
    else if (leader !== node)
      throw new Violation(this.name, `${leader} and ${node} both led term ${term} of ${cluster}`);
    if (term > this.#highest) {
      this.#highest = term;
      this.#leader = node;
    }
  }
}

/**
 * A node leads a term only with the votes of a majority of the voters in its own log. A miscount leads to two leaders in
 * a term only if two candidates make it at the same moment, which few runs show.
 */
export class ElectedByMajority implements Checker {
  readonly name = 'anytime-elected-by-majority';
  readonly #read: (node: NodeId, key: string) => Uint8Array | undefined;
  /** The nodes that have sent their vote, by candidate and term. */
  readonly #votes = new Map<string, Set<NodeId>>();
  /** The last term that each node has led. */
  readonly #ledTerms = new Map<NodeId, number>();

  /** `read` returns the record that a node's disk has under a key now. */
  constructor(read: (node: NodeId, key: string) => Uint8Array | undefined) {
    this.#read = read;
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId | undefined): void {
    if (type === 'voteReply' && body.granted && !body.pre) {
      const election = `${to} ${body.term}`;
      this.#votes.set(election, (this.#votes.get(election) ?? new Set()).add(node));
    }
    if (type !== 'appendRequest' || body.leader !== '' || this.#ledTerms.get(node) === body.term) return;
    this.#ledTerms.set(node, body.term);
    // The first request of a term follows the last entry with which its sender was elected.
    const voters = this.#votersAt(node, body.previousIndex);
    const votes = this.#votes.get(`${node} ${body.term}`);
    const granters = voters.filter((voter) => voter === node || votes?.has(voter));
    if (voters.length === 0 || granters.length >= majorityOf(voters.length)) return;
    const count = `${granters.length} of ${voters.length} voters (${granters.join(', ')})`;
    throw new Violation(this.name, `${node} leads term ${body.term} with the votes of ${count}`);
  }

  /** The voters by the log on a node's disk up to an index; none if the disk has no such entry or snapshot. */
  #votersAt(node: NodeId, lastIndex: number): readonly NodeId[] {
    const stored = this.#read(node, keys.snapshot);
    const snapshot = stored && snapshotRecordIn(stored);
    for (let index = lastIndex; index > (snapshot?.index ?? 0); index--) {
      const value = this.#read(node, keys.entry(index));
      if (value === undefined) return [];
      const { kind, data } = entryOf(value);
      if (kind === entryKinds.configuration) return decodeConfiguration(data)?.voters ?? [];
    }
    return snapshot !== undefined && snapshot.index <= lastIndex ? snapshot.configuration.voters : [];
  }
}

/** The range of the rounds that a node has received from one sender in one term. */
interface Rounds {
  from: NodeId;
  term: number;
  lowest: number;
  highest: number;
}

/**
 * A follower's reply names a round only if it answers a request of the reply's own term. Rounds begin anew when a node
 * restarts, so a leader could take the reply to a request of its earlier term for the confirmation of a read.
 */
export class MatchedReply implements Checker {
  readonly name = 'anytime-matched-reply';
  /** By receiver, since its last start. */
  readonly #received = new Map<NodeId, Rounds[]>();

  started(node: NodeId): void {
    this.#received.set(node, []);
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    const { type, body } = event.message;
    if ((type !== 'appendRequest' && type !== 'snapshotChunk') || body.round === 0) return;
    const { term, round } = body;
    const rounds = this.#roundsOf(node, event.from, term);
    if (rounds === undefined) this.#received.get(node)?.push({ from: event.from, term, lowest: round, highest: round });
    else {
      rounds.lowest = Math.min(rounds.lowest, round);
      rounds.highest = Math.max(rounds.highest, round);
    }
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId = ''): void {
    if ((type !== 'appendReply' && type !== 'snapshotReply') || body.round === 0) return;
    const { term, round } = body;
    const rounds = this.#roundsOf(node, to, term);
    if (rounds !== undefined && round >= rounds.lowest && round <= rounds.highest) return;
    throw new Violation(
      this.name,
      `${node} answers round ${round} of term ${term}, which it has not received from ${to}`,
    );
  }

  #roundsOf(node: NodeId, from: NodeId, term: number): Rounds | undefined {
    return this.#received.get(node)?.findLast((rounds) => rounds.term === term && rounds.from === from);
  }
}

/** Assignments that are kept for each relay. A report on an older one is not judged. */
const assignmentsMax = 16;

interface Relayed {
  /** The learners of each assignment, by term and serial. */
  assignments: Map<string, readonly NodeId[]>;
  /** The highest index that each learner has confirmed to this relay. */
  confirmed: Map<NodeId, number>;
}

/**
 * A relay's report lists only the learners that differ from the rest. Every learner of its assignment that it leaves out has
 * answered it, and confirmed the entries that the report claims for the rest.
 */
export class SoundRelay implements Checker {
  readonly name = 'anytime-sound-relay';
  readonly #relays = new Map<NodeId, Relayed>();

  sent(node: NodeId, _cluster: string, { type, body }: Message, to: NodeId = ''): void {
    if (type === 'appendReply') this.#confirm(to, node, body.success ? body.matchIndex : 0);
    else if (type === 'snapshotReply') this.#confirm(to, node, body.installed ? body.index : 0);
    else if (type === 'relayReport') this.#judge(node, body);
    else if (type === 'relay' && body.children.length > 0)
      this.#assign(to, `${body.term}/${body.serial}`, body.children);
  }

  #assign(relay: NodeId, name: string, learners: readonly NodeId[]): void {
    const known = this.#relays.get(relay) ?? { assignments: new Map(), confirmed: new Map() };
    this.#relays.set(relay, known);
    const [oldest] = known.assignments.set(name, learners).keys();
    if (known.assignments.size > assignmentsMax) known.assignments.delete(oldest);
  }

  #confirm(relay: NodeId, learner: NodeId, index: number): void {
    const confirmed = this.#relays.get(relay)?.confirmed;
    confirmed?.set(learner, Math.max(index, confirmed.get(learner) ?? 0));
  }

  #judge(relay: NodeId, { term, children, rest }: RelayReport): void {
    const known = this.#relays.get(relay);
    if (rest === undefined || known === undefined) return;
    for (const learner of known.assignments.get(`${term}/${rest.serial}`) ?? []) {
      const confirmed = known.confirmed.get(learner);
      if ((confirmed ?? -1) >= rest.matchIndex || children.some(({ id }) => id === learner)) continue;
      const truth = confirmed === undefined ? 'never answered it' : `confirmed only ${confirmed}`;
      throw new Violation(
        this.name,
        `${relay} reports that ${learner} has entry ${rest.matchIndex}, but that ${truth}`,
      );
    }
  }
}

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

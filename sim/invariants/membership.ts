import { decodeConfiguration } from '../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../consensus/entry.ts';
import { majorityOf } from '../../consensus/quorum.ts';
import type { Effect, EffectOf, Report, Write } from '../../node/kernel/interface/effect.ts';
import type { Event } from '../../node/kernel/interface/event.ts';
import type { Operation } from '../../node/kernel/interface/operation.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Message, MessageType, NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../node/lib/text.ts';
import { type Checker, Violation, type WorldAct } from '../engine/checker.ts';
import type { Ledger } from '../world/oracle/ledger.ts';
import { entryOf, entryPrefix } from '../world/oracle/written.ts';

/** All frames of a world carry the same cluster id, or none yet: a cluster is founded exactly once. */
export class OneCluster implements Checker {
  readonly name = 'anytime-one-cluster';
  #cluster: string | undefined;
  #founder: NodeId | undefined;

  get cluster(): string | undefined {
    return this.#cluster;
  }

  sent(node: NodeId, cluster: string, _message: Message): void {
    if (cluster === '') return;
    if (this.#cluster === undefined) {
      this.#cluster = cluster;
      this.#founder = node;
    } else if (this.#cluster !== cluster) {
      const known = `${this.#cluster}, first seen from ${this.#founder}`;
      throw new Violation(this.name, `${node} speaks for cluster ${cluster}, but there is ${known}`);
    }
  }
}

interface Pledger {
  /** The pledge on the disk; empty when there is none. */
  founder: NodeId;
  /** Number of pledges that each founder has given back to this process and that its disk has not given up yet. */
  releases: Map<NodeId, number>;
}

/**
 * A pledge is a node's durable vote for the node that bootstraps the cluster, its founder. It stays on the disk until that
 * founder releases it or is removed. A broken pledge leads to a second cluster only if both founders get all their
 * pledges and never meet, which hardly any run shows.
 */
export class KeptPledge implements Checker {
  readonly name = 'anytime-kept-pledge';
  readonly #read: (node: NodeId, key: string) => Uint8Array | undefined;
  readonly #pledgers = new Map<NodeId, Pledger>();

  /** `read` returns the record that a node's disk has under a key now. */
  constructor(read: (node: NodeId, key: string) => Uint8Array | undefined) {
    this.#read = read;
  }

  started(node: NodeId): void {
    this.#pledgers.set(node, { founder: founderIn(this.#read(node, keys.pledge)), releases: new Map() });
  }

  happened(node: NodeId, event: Event): void {
    if (event.type !== 'message') return;
    const { type, body } = event.message;
    const isRelease = type === 'foundRelease' && body.founder === undefined;
    const founder = isRelease ? event.from : type === 'removed' ? body.node : undefined;
    if (founder === undefined) return;
    const releases = this.#pledgers.get(node)?.releases;
    releases?.set(founder, (releases.get(founder) ?? 0) + 1);
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    const write = writes.findLast(({ key }) => key === keys.pledge);
    const pledger = write && this.#pledgers.get(node);
    if (pledger === undefined) return;
    const { founder, releases } = pledger;
    pledger.founder = founderIn(write?.value);
    if (['', node, pledger.founder].includes(founder)) return;
    const count = releases.get(founder) ?? 0;
    if (count > 0) return void releases.set(founder, count - 1);
    const what = `${node} changed its pledge from ${founder} to ${pledger.founder || 'nobody'}`;
    throw new Violation(this.name, `${what}, though ${founder} had not released it`);
  }
}

const founderIn = (value: Uint8Array | undefined): NodeId =>
  value === undefined ? '' : (fromJson(fromBytes(value)) as NodeId);

/**
 * Three voters never become two: the majority would be as large as before, and none of them could be lost. Of more
 * voters, two may have to go one after the other. Only an operator can decide otherwise, by removing a voter or a later id of its host.
 */
export class EnoughVoters implements Checker {
  readonly name = 'anytime-enough-voters';
  #voters: readonly NodeId[] = [];
  #index = 0;
  readonly #removedByOperator = new Set<NodeId>();
  readonly #hostOf: (node: NodeId) => NodeId;

  /** `hostOf`: the first id of a node's host. */
  constructor(hostOf = (node: NodeId): NodeId => node) {
    this.#hostOf = hostOf;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'removeNode') this.#removedByOperator.add(this.#hostOf(operation.node));
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (kind !== 'votersChanged' || index <= this.#index) return;
    this.#index = index;
    const before = this.#voters;
    this.#voters = (details as { voters: readonly NodeId[] }).voters;
    if (before.length !== 3 || this.#voters.length !== 2) return;
    const gone = before.filter((voter) => !this.#voters.includes(voter));
    if (gone.every((voter) => this.#removedByOperator.has(this.#hostOf(voter)))) return;
    throw new Violation(this.name, `entry ${index} removes ${gone.join(', ')} from three voters`);
  }
}

/** Longer than a leader counts a voter as answering, by the leader's clock, ms. */
const silentMs = 500;
const replies: ReadonlySet<MessageType> = new Set(['voteReply', 'appendReply', 'snapshotReply']);

/**
 * A leader proposes the removal of a voter only if it hears a majority of the remaining ones. The change is in force at
 * once, so the cluster could otherwise commit nothing until the silent voters are back, not even its reversal.
 */
export class AnsweringVoters implements Checker {
  readonly name = 'anytime-answering-voters';
  readonly #clockMs: (node: NodeId) => number;
  /** By receiver and sender: the time of the last reply. */
  readonly #heardMs = new Map<NodeId, Map<NodeId, number>>();
  #committed: { index: number; voters: readonly NodeId[] } = { index: 0, voters: [] };
  /** The last proposed configuration. A leader may propose the next before it reports the commit of this one. */
  #proposed: { term: number; voters: readonly NodeId[] } = { term: 0, voters: [] };
  /** The newest entry of any log. */
  #newest = { term: 0, index: 0 };

  constructor(clockMs: (node: NodeId) => number) {
    this.#clockMs = clockMs;
  }

  started(node: NodeId): void {
    this.#heardMs.set(node, new Map());
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'message' && replies.has(event.message.type)) this.#hear(node, event.from);
  }

  queued(node: NodeId, effect: Effect): void {
    if (effect.type === 'report') this.#onReport(effect.report);
    if (effect.type !== 'persist') return;
    for (const { key, value } of effect.writes)
      if (value !== undefined && key.startsWith(entryPrefix)) this.#onEntry(node, entryOf(value));
  }

  #hear(node: NodeId, from: NodeId): void {
    this.#heardMs.get(node)?.set(from, this.#clockMs(node));
  }

  #onReport({ index, kind, details }: Report): void {
    if (kind === 'votersChanged' && index > this.#committed.index)
      this.#committed = { index, voters: details.voters as NodeId[] };
  }

  /** The first node that writes an entry has proposed it. Entries of a replaced leader are not judged. */
  #onEntry(node: NodeId, { term, index, kind, data }: Entry): void {
    if (term < this.#newest.term || (term === this.#newest.term && index <= this.#newest.index)) return;
    this.#newest = { term, index };
    if (kind === entryKinds.configuration) this.#judge(node, term, decodeConfiguration(data)?.voters ?? []);
  }

  #judge(leader: NodeId, term: number, voters: readonly NodeId[]): void {
    const { voters: before } = this.#proposed.term === term ? this.#proposed : this.#committed;
    this.#proposed = { term, voters };
    // A new voter may have answered through a relay so far.
    for (const voter of voters) if (!before.includes(voter)) this.#hear(leader, voter);
    const removed = before.find((voter) => !voters.includes(voter));
    if (removed === undefined) return;
    const sinceMs = this.#clockMs(leader) - silentMs;
    const heardMs = (voter: NodeId): number => this.#heardMs.get(leader)?.get(voter) ?? Number.NEGATIVE_INFINITY;
    const silent = voters.filter((voter) => voter !== leader && heardMs(voter) < sinceMs);
    if (voters.length - silent.length >= majorityOf(voters.length)) return;
    const rest = `of the remaining ${voters.length} it does not hear ${silent.join(', ')}`;
    throw new Violation(this.name, `${leader} removes the voter ${removed}, though ${rest}`);
  }
}

/** Longest time without an answer that is no silence, ms. */
const gapMsMax = 700;

/** Records since when nodes have answered each other without a gap. */
class Contacts {
  readonly #nowMs: () => number;
  readonly #answers: readonly MessageType[];
  /** By receiver and sender. */
  readonly #times = new Map<string, { sinceMs: number; lastMs: number }>();

  /** `answers`: the messages that count. */
  constructor(nowMs: () => number, answers: readonly MessageType[]) {
    this.#answers = answers;
    this.#nowMs = nowMs;
  }

  happened(node: NodeId, event: Event): void {
    if (event.type === 'disconnected') this.#times.delete(`${node} ${event.node}`);
    if (event.type !== 'message' || !this.#answers.includes(event.message.type)) return;
    const nowMs = this.#nowMs();
    const times = this.#times.get(`${node} ${event.from}`);
    if (times !== undefined && nowMs - times.lastMs <= gapMsMax) times.lastMs = nowMs;
    else this.#times.set(`${node} ${event.from}`, { sinceMs: nowMs, lastMs: nowMs });
  }

  /** Since when the receiver has had answers from the sender, ms; undefined when it has none now. */
  sinceMs(receiver: NodeId, sender: NodeId): number | undefined {
    const times = this.#times.get(`${receiver} ${sender}`);
    return times !== undefined && this.#nowMs() - times.lastMs <= gapMsMax ? times.sinceMs : undefined;
  }
}

/** Longer than it takes from the end of a fault until the last suspicion that it caused has no effect any more, ms. */
const aftermathMs = 6_000;

interface JustlyDeadInit {
  nowMs(): number;
  /** When the entry with this index was proposed, ms. */
  proposedMs(index: number): number;
  isRunning(node: NodeId): boolean;
  reaches(from: NodeId, to: NodeId): boolean;
}

interface Details {
  node: NodeId;
  accusers: readonly NodeId[];
}

/**
 * A member is declared dead only for a reason. When nothing has changed for some seconds, a node that runs and that all
 * its accusers reach, is alive.
 */
export class JustlyDead implements Checker {
  readonly name = 'anytime-justly-dead';
  readonly #world: JustlyDeadInit;
  #changedMs = 0;
  #index = 0;

  constructor(world: JustlyDeadInit) {
    this.#world = world;
  }

  started(): void {
    this.#changedMs = this.#world.nowMs();
  }

  ended(): void {
    this.#changedMs = this.#world.nowMs();
  }

  acted({ kind }: WorldAct): void {
    if (kind !== 'phase') this.#changedMs = this.#world.nowMs();
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind !== 'memberDead') return;
    const calmMs = this.#world.proposedMs(index) - this.#changedMs;
    if (calmMs < aftermathMs) return;
    const { node, accusers } = details as unknown as Details;
    const { reaches, isRunning } = this.#world;
    if (!isRunning(node) || accusers.some((other) => !reaches(node, other) || !reaches(other, node))) return;
    const text = `${node} runs, and ${accusers.join(', ')} reach it; nothing has changed for ${Math.round(calmMs)} ms`;
    throw new Violation(this.name, `entry ${index} declares a node dead without a reason: ${text}`);
  }
}

/** Longer than the decision on a dead member takes after the last accusation, ms. */
const contactMsMin = 3_000;

interface HeardAliveInit {
  nowMs(): number;
  /** When the entry with this index was proposed, ms. */
  proposedMs(index: number): number;
  leader(): NodeId | undefined;
  /** Whether the leader watches every member, as it does in a small cluster. */
  watchesAll(): boolean;
}

/**
 * A member that answers the leader all the time is not declared dead, even if all others accuse it: the leader knows
 * better.
 */
export class HeardAlive implements Checker {
  readonly name = 'anytime-heard-alive';
  readonly #world: HeardAliveInit;
  readonly #contacts: Contacts;
  #index = 0;

  constructor(world: HeardAliveInit) {
    this.#world = world;
    // A node that hears nobody sends none of these.
    this.#contacts = new Contacts(world.nowMs, ['probeAck', 'appendReply']);
  }

  happened(node: NodeId, event: Event): void {
    this.#contacts.happened(node, event);
  }

  /** The leader is nearly always the first to apply an entry. */
  reported(leader: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind !== 'memberDead' || leader !== this.#world.leader() || !this.#world.watchesAll()) return;
    const { node } = details as { node: NodeId };
    const sinceMs = this.#contacts.sinceMs(leader, node);
    if (sinceMs === undefined) return;
    const forMs = this.#world.proposedMs(index) - sinceMs;
    if (forMs < contactMsMin) return;
    const text = `entry ${index} declares ${node} dead, which has answered ${leader} for ${Math.round(forMs)} ms`;
    throw new Violation(this.name, text);
  }
}

/** Time for several join requests, ms. */
const contactMsMax = 3_000;

interface ReadmittedInit {
  nowMs(): number;
  /** When the entry with this index was proposed, ms. */
  proposedMs(index: number): number;
  leader(): NodeId | undefined;
}

/**
 * The log soon ends the earlier start of a node that has restarted and answers the leader. Nobody suspects such a node,
 * and until then its agents run nowhere.
 */
export class Readmitted implements Checker {
  readonly name = 'anytime-readmitted';
  readonly #members: Ledger['members'];
  readonly #world: ReadmittedInit;
  readonly #contacts: Contacts;
  /** The boot number of each running process, and when it first introduced itself. */
  readonly #processes = new Map<NodeId, { boot: number; sinceMs: number }>();
  #index = 0;
  /** When the last leader had committed its first entry, ms. It admits nobody before that. */
  #electedMs = 0;

  constructor(members: Ledger['members'], world: ReadmittedInit) {
    this.#members = members;
    this.#world = world;
    // A node that waits for the comparison of its disk answers only probes, and loses its agents as a silent host.
    this.#contacts = new Contacts(world.nowMs, ['appendReply']);
  }

  sent(node: NodeId, _cluster: string, { type, body }: Message): void {
    if (type === 'hello' && !this.#processes.has(node))
      this.#processes.set(node, { boot: body.boot, sinceMs: this.#world.nowMs() });
  }

  ended(node: NodeId): void {
    this.#processes.delete(node);
  }

  happened(node: NodeId, event: Event): void {
    this.#contacts.happened(node, event);
  }

  /** A later entry shows that the leader could have committed the admission by now. */
  reported(leader: NodeId, { index, kind }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind === 'leaderElected') this.#electedMs = this.#world.nowMs();
    if (leader !== this.#world.leader()) return;
    for (const [node, { boot, sinceMs }] of this.#processes) {
      const member = this.#members.get(node);
      if (member?.membership !== 'alive' || member.boot >= boot) continue;
      const heardMs = this.#contacts.sinceMs(leader, node) ?? Number.POSITIVE_INFINITY;
      const forMs = this.#world.proposedMs(index) - Math.max(sinceMs, heardMs, this.#electedMs);
      if (forMs < contactMsMax) continue;
      const text = `start ${boot} of ${node} has answered ${leader} for ${Math.round(forMs)} ms`;
      throw new Violation(
        this.name,
        `${text}, and at entry ${index} the log still lists start ${member.boot} as alive`,
      );
    }
  }
}

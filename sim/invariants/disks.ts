import type { Effect, EffectOf, Write } from '../../node/kernel/interface/effect.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Message, MessageOf, NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes, noBytes } from '../../node/lib/text.ts';
import { modules } from '../../node/modules.ts';
import type { NodeInit } from '../../node/node.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import type { ReplicaChange } from '../engine/replica-logs.ts';
import { entryOf, logWritesIn } from '../world/oracle/written.ts';
import type { World } from '../world/world.ts';

/** The highest seal of a replica, and its newest step that came before any higher seal. */
interface Held {
  sealedEpoch: number;
  epoch: number;
  sequence: number;
}

interface HardState {
  term: number;
  vote: string;
}

type Judges = {
  [K in Message['type']]?: (body: MessageOf<K>, disk: OnDisk, to: NodeId) => string | undefined;
};
type Judge = (body: Message['body'], disk: OnDisk, to: NodeId) => string | undefined;

/** Maximum number of entries in one append request. */
const overwrittenMax = 512;

/**
 * When a frame leaves a node, the node's disk already holds what the frame claims: votes, entries, seals and
 * replicated state. All safety rests on this order (Ongaro 2014, §3.8; Vertical Paxos, Lamport et al. 2009).
 */
export class DurableBeforeSaid implements Checker {
  readonly name = 'anytime-durable-before-said';
  readonly #read: (node: NodeId, key: string) => Uint8Array | undefined;
  readonly #disks = new Map<NodeId, OnDisk>();

  /** `read` returns the record that a node's disk has under a key now. */
  constructor(read: (node: NodeId, key: string) => Uint8Array | undefined) {
    this.#read = read;
  }

  durable(node: NodeId, writes: readonly Write[]): void {
    this.#diskOf(node).add(writes);
  }

  replicaChanged(node: NodeId, { agent, replica, step }: ReplicaChange): void {
    // A replica that released its rows did have them on disk.
    const held = this.#diskOf(node).held.getOrInsert(agent, { sealedEpoch: 0, epoch: 0, sequence: 0 });
    if (replica !== undefined) held.sealedEpoch = replica.sealedEpoch;
    if (step?.isLate === false) Object.assign(held, { epoch: step.epoch, sequence: step.sequence });
  }

  sent(node: NodeId, _cluster: string, message: Message, to: NodeId | undefined): void {
    if (to === undefined) return;
    const wrong = (judges[message.type] as Judge | undefined)?.(message.body, this.#diskOf(node), to);
    if (wrong !== undefined) throw new Violation(this.name, `${node} told ${to} ${wrong}`);
  }

  #diskOf(node: NodeId): OnDisk {
    let disk = this.#disks.get(node);
    if (disk === undefined) this.#disks.set(node, (disk = new OnDisk((key) => this.#read(node, key))));
    return disk;
  }
}

/**
 * What has ever reached a node's disk. A batch may hold both a record and its removal: entries that were cut off the
 * log since, or deleted with their agent, still count as written.
 */
class OnDisk {
  /** By index: the lowest term of all entries that were ever written there. */
  readonly entryTerms = new Map<number, number>();
  /** By agent. */
  readonly held = new Map<string, Held>();
  /** The highest index that a snapshot on this disk has covered. */
  snapshotIndex = 0;
  readonly #read: (key: string) => Uint8Array | undefined;

  constructor(read: (key: string) => Uint8Array | undefined) {
    this.#read = read;
  }

  add(writes: readonly Write[]): void {
    for (const write of logWritesIn(writes)) {
      if (write.type === 'snapshot') this.snapshotIndex = write.record.index;
      if (write.type !== 'entry') continue;
      const { index, term } = write.entry;
      this.entryTerms.set(index, Math.min(this.entryTerms.get(index) ?? term, term));
    }
  }

  hardState(): HardState {
    const bytes = this.#read(keys.hardState);
    return bytes === undefined ? { term: 0, vote: '' } : (JSON.parse(fromBytes(bytes)) as HardState);
  }

  /** Whether an entry of a later leader is at that index, or at one before it. */
  isOverwritten(index: number, term: number): boolean {
    for (let at = index; at > 0 && at > index - overwrittenMax; at--) {
      const value = this.#read(keys.entry(at));
      if (value !== undefined && entryOf(value).term > term) return true;
    }
    return false;
  }
}

const judges: Judges = {
  voteReply({ pre, granted, term }, disk, to) {
    if (pre || !granted) return undefined;
    const kept = disk.hardState();
    const stands = kept.term > term || (kept.term === term && kept.vote === to);
    return stands ? undefined : `that it votes for it in term ${term}; its disk says ${show(kept)}`;
  },

  voteRequest({ pre, term }, disk) {
    if (pre) return undefined;
    const kept = disk.hardState();
    return kept.term >= term ? undefined : `that it stands in term ${term}; its disk says ${show(kept)}`;
  },

  appendReply({ success, matchIndex, term }, disk) {
    if (!success || matchIndex <= disk.snapshotIndex) return undefined;
    const kept = disk.entryTerms.get(matchIndex);
    if (kept !== undefined && kept <= term) return undefined;
    // Changes that arrive together become one write with their final result only. An entry that a later leader cut off
    // at once therefore counts as written.
    if (disk.hardState().term > term && disk.isOverwritten(matchIndex, term)) return undefined;
    return `that it has the log up to ${matchIndex}; its disk has no such entry`;
  },

  snapshotReply({ installed, index }, disk) {
    if (!installed || index <= disk.snapshotIndex || disk.entryTerms.has(index)) return undefined;
    return `that it has a snapshot of ${index}; its disk has one of ${disk.snapshotIndex}`;
  },

  sealed({ granted, agent, epoch }, { held }) {
    if (!granted) return undefined;
    const kept = held.get(agent);
    if (kept !== undefined && kept.sealedEpoch >= epoch) return undefined;
    return `that it sealed ${agent} at ${epoch}; its disk says ${kept?.sealedEpoch ?? 'nothing'}`;
  },

  replicated({ agent, epoch, sequence }, { held }) {
    if (sequence === undefined) return undefined;
    const kept = held.get(agent);
    // The state of a later epoch includes what an earlier epoch acknowledged.
    const has = kept !== undefined && (kept.epoch > epoch || (kept.epoch === epoch && kept.sequence >= sequence));
    if (has) return undefined;
    const what = kept === undefined ? 'nothing' : `step ${kept.sequence} of epoch ${kept.epoch}`;
    return `that it keeps step ${sequence} of ${agent} in epoch ${epoch}; its disk has ${what}`;
  },
};

const show = ({ term, vote }: HardState): string => `term ${term}, vote for ${vote || 'nobody'}`;

/**
 * A node can start again from its own disk, at whatever moment its process ended. This holds for processes that are never
 * started again, too, and for all nodes at the end of a run.
 */
export class Startable implements Checker {
  readonly name = 'anytime-startable';
  readonly #world: World;
  readonly #createNode: (init: NodeInit) => unknown;

  constructor(world: World, createNode: (init: NodeInit) => unknown) {
    this.#world = world;
    this.#createNode = createNode;
  }

  ended(node: NodeId): void {
    this.#judge(node);
  }

  finish(): void {
    for (const node of this.#world.nodes) this.#judge(node);
  }

  #judge(node: NodeId): void {
    // The store itself finds what a fault did to its records.
    if (this.#world.host(node).disk.isDamaged) return;
    try {
      this.#start(node);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new Violation(this.name, `${node} cannot start from its own disk: ${why}`);
    }
  }

  /** Creates a node from the records, and drops it before it does anything, so the records need no copy. */
  #start(id: NodeId): void {
    const { disk, profile } = this.#world.host(id);
    const records = new Map(disk.keys('').map((key) => [key, disk.read(key) ?? noBytes]));
    const at = { nowMs: this.#world.clockMs(id), wallMs: 0 };
    const drawn = { join: [], expect: 0, random: () => 0.5 };
    this.#createNode({
      modules,
      id,
      start: `${id}/again`,
      profile,
      records,
      rows: disk.rows.copy(),
      batch: disk.batch,
      ...drawn,
      at,
    });
  }
}

/** What the world knows of disks and the log. */
export interface DiskAges {
  /** Whether an older copy has replaced a node's disk. */
  isOlder(node: NodeId): boolean;
  /** Name of the start of a node that an entry admits, as far as a disk still has the entry. */
  startIn(index: number, node: NodeId): string | undefined;
}

const exitCodeOutdated = 65;

/**
 * The cluster admits no node that starts from a disk older than what the node has acknowledged. Nor does it refuse a
 * node for that reason whose disk is complete.
 */
export class OlderDisk implements Checker {
  readonly name = 'anytime-older-disk';
  readonly #ages: DiskAges;
  #index = 0;
  /** Names of the starts from older disks that introduced themselves to others. */
  readonly #older = new Set<string>();

  constructor(ages: DiskAges) {
    this.#ages = ages;
  }

  did(node: NodeId, effect: Effect): void {
    const isOlder = this.#ages.isOlder(node);
    if (isOlder && effect.type === 'send' && effect.message.type === 'hello')
      this.#older.add(effect.message.body.start ?? '');
    if (effect.type !== 'exit' || effect.code !== exitCodeOutdated || isOlder) return;
    throw new Violation(this.name, `${node} ended for an older disk, but its disk is complete: ${effect.reason}`);
  }

  reported(witness: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    const { node = '', knownBatch } = details as { node?: NodeId; knownBatch?: number };
    if (kind === 'joinRefused' && knownBatch !== undefined && !this.#ages.isOlder(node))
      throw new Violation(this.name, `${witness} refuses ${node}, whose disk is complete`);
    if (index <= this.#index) return;
    this.#index = index;
    // The request of an earlier start of the node may be granted late.
    if (kind === 'memberJoined' && this.#older.has(this.#ages.startIn(index, node) ?? 'unknown'))
      throw new Violation(this.name, `entry ${index} admits ${node} with an older copy of its disk`);
  }
}

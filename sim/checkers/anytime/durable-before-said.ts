import type { Write } from '../../../node/kernel/interface/effect.ts';
import { keys } from '../../../node/kernel/log/records.ts';
import type { Message, MessageOf, NodeId } from '../../../node/kernel/wire/message.ts';
import type { HolderRecord } from '../../../node/kernel/wire/messages.ts';
import { fromBytes } from '../../../node/lib/text.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { entryOf, holderWritesIn, logWritesIn } from '../../oracle/written.ts';

type Held = Pick<HolderRecord, 'sealedEpoch' | 'epoch' | 'sequence'>;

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
    for (const { agent, record } of holderWritesIn(writes)) {
      if (record === undefined) continue;
      // A holder that released its state did have that state on disk.
      const { epoch, sequence } = record.epoch > 0 ? record : (this.held.get(agent) ?? record);
      this.held.set(agent, { epoch, sequence, sealedEpoch: record.sealedEpoch });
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

  replicated({ accepted, agent, epoch, sequence }, { held }) {
    if (!accepted) return undefined;
    const kept = held.get(agent);
    // The state of a later epoch includes what an earlier epoch acknowledged.
    const has = kept !== undefined && (kept.epoch > epoch || (kept.epoch === epoch && kept.sequence >= sequence));
    if (has) return undefined;
    const what = kept === undefined ? 'nothing' : `step ${kept.sequence} of epoch ${kept.epoch}`;
    return `that it keeps step ${sequence} of ${agent} in epoch ${epoch}; its disk has ${what}`;
  },
};

const show = ({ term, vote }: HardState): string => `term ${term}, vote for ${vote || 'nobody'}`;

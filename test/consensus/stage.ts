import {
  type Entry,
  entryKinds,
  type HardState,
  type Outgoing,
  type Output,
  type Persist,
  Raft,
  type RaftMessage,
  type RaftOptions,
  type Snapshot,
} from '../../consensus/raft.ts';
import { Disk } from './disk.ts';
import { lend } from './reuse.ts';

/** A message in flight. */
export interface Envelope {
  from: string;
  to: string;
  message: RaftMessage;
  /** Held back until a test requests it. */
  isDelayed: boolean;
}

interface Write {
  persist: Persist;
  late: Outgoing[];
}

/** A node, its disk, and the pending writes. */
export interface Actor {
  id: string;
  raft: Raft | undefined;
  disk: Disk;
  writes: Write[];
  /** Writes that completed since the start, in order, for disks that report them twice. */
  written: Persist[];
  /** The input of its state machine since the start. */
  applied: Entry[];
  /** The results of all commands, in order. */
  words: string[];
}

/** The events that a narrator gets. */
export type Scene =
  | { kind: 'acted'; raft: Raft }
  | { kind: 'said'; from: string; to: string; message: RaftMessage }
  | { kind: 'writing'; id: string; persist: Persist }
  | { kind: 'applied'; id: string; entry: Entry }
  | { kind: 'installed'; id: string; snapshot: Snapshot }
  | { kind: 'answered'; id: string; read: number; words: readonly string[] }
  | { kind: 'lost'; id: string; read: number };

/** A snapshot has at least one byte. */
const nothingSaid = '-';

/** The content of a snapshot: all commands up to its index. */
export function wordsIn({ data }: Snapshot): string[] {
  const text = new TextDecoder().decode(data);
  return text === nothingSaid ? [] : text.split(' ');
}

/**
 * Real nodes, driven by hand: no message arrives, no write completes and no time passes unless a test requests it.
 * There is one clock for all nodes, which advances when a node is woken.
 */
export class Stage {
  nowMs = 0;
  wire: Envelope[] = [];
  readonly actors = new Map<string, Actor>();
  readonly #options: Partial<RaftOptions>;
  readonly #random: () => number;
  readonly #audience: (scene: Scene) => void;

  constructor(options: Partial<RaftOptions>, random: () => number, audience: (scene: Scene) => void = () => {}) {
    this.#options = options;
    this.#random = random;
    this.#audience = audience;
  }

  add(id: string, entries: readonly Entry[], hardState: HardState): void {
    const disk = new Disk(entries, hardState);
    this.actors.set(id, { id, raft: undefined, disk, writes: [], written: [], applied: [], words: [] });
    this.start(id);
  }

  actor(id: string): Actor {
    const actor = this.actors.get(id);
    if (actor === undefined) throw new Error(`there is no ${id}`);
    return actor;
  }

  /** The running node. */
  node(id: string): Raft {
    const { raft } = this.actor(id);
    if (raft === undefined) throw new Error(`${id} is down`);
    return raft;
  }

  get running(): Raft[] {
    return [...this.actors.values()].flatMap(({ raft }) => raft ?? []);
  }

  /** Calls a method of a node, and takes its output. */
  on<T>(id: string, act: (raft: Raft, nowMs: number) => T): T {
    const result = act(this.node(id), this.nowMs);
    this.#take(this.actor(id));
    return result;
  }

  /** A node replaces its applied entries by a snapshot. Returns false if there are none. */
  compact(id: string, keepEntries: number): boolean {
    const data = Buffer.from(this.actor(id).words.join(' ') || nothingSaid);
    return this.on(id, (raft) => raft.compact(data, keepEntries));
  }

  /** Advances the clock to a node's next deadline, if it has one. */
  wake(id: string): void {
    const deadlineMs = this.node(id).deadlineMs();
    if (deadlineMs === Number.POSITIVE_INFINITY) return;
    this.nowMs = Math.max(this.nowMs, deadlineMs);
    this.on(id, (raft, now) => raft.tick(now));
  }

  /** Messages in flight between two nodes, the oldest first. */
  envelopes(from: string, to: string, isDelayed = false): Envelope[] {
    return this.wire.filter((one) => one.from === from && one.to === to && one.isDelayed === isDelayed);
  }

  /** A message to a stopped or unknown node is lost. */
  deliver(envelope: Envelope): void {
    this.lose(envelope);
    if (this.actors.get(envelope.to)?.raft === undefined) return;
    this.on(envelope.to, (raft, now) => lend(envelope.message, (copy) => raft.receive(envelope.from, copy, now)));
  }

  lose(envelope: Envelope): void {
    this.wire = this.wire.filter((one) => one !== envelope);
  }

  /** Completes the oldest write of a node. Returns false if there is none. */
  save(id: string): boolean {
    const actor = this.actor(id);
    const [write] = actor.writes;
    if (write === undefined) return false;
    actor.disk.write(write.persist);
    actor.written.push(write.persist);
    this.on(id, (raft, now) => raft.durable(write.persist, now));
    // Only now, because later output of the node may have been queued behind this write.
    actor.writes.shift();
    this.#say(id, write.late);
    return true;
  }

  /**
   * This number of pending writes still completes, but messages that depend on them are not sent. The next write is
   * torn: the disk gets its commit index, and not its entries.
   */
  crash(id: string, through = 0): void {
    const actor = this.actor(id);
    for (const { persist } of actor.writes.slice(0, through)) actor.disk.write(persist);
    actor.disk.committed = actor.writes[through]?.persist.committed ?? actor.disk.committed;
    actor.raft = undefined;
    actor.writes = [];
  }

  start(id: string): void {
    const actor = this.actor(id);
    const { entries, hardState, base, snapshot, committed } = actor.disk;
    actor.written = [];
    actor.applied = [];
    actor.words = snapshot ? wordsIn(snapshot) : [];
    actor.raft = new Raft({
      id,
      hardState,
      entries,
      base,
      snapshot,
      committed,
      options: this.#options,
      random: this.#random,
      nowMs: this.nowMs,
    });
    this.#audience({ kind: 'acted', raft: actor.raft });
  }

  #take(actor: Actor): void {
    const { id, raft } = actor;
    if (raft === undefined) return;
    this.#audience({ kind: 'acted', raft });
    for (let more = true; more;) {
      const output = raft.takeOutput();
      this.#say(id, output.early);
      if (output.persist !== undefined) {
        actor.writes.push({ persist: output.persist, late: [] });
        this.#audience({ kind: 'writing', id, persist: output.persist });
      }
      const last = actor.writes.at(-1);
      if (last !== undefined) last.late.push(...output.late);
      else this.#say(id, output.late);
      this.#feed(actor, output);
      more = output.more;
    }
  }

  /** The input of its state machine. */
  #feed(actor: Actor, { installed, committed, reads, readsLost }: Output): void {
    const { id } = actor;
    if (installed !== undefined) {
      actor.words = wordsIn(installed);
      this.#audience({ kind: 'installed', id, snapshot: installed });
    }
    for (const entry of committed) {
      actor.applied.push(entry);
      if (entry.kind === entryKinds.command) actor.words.push(new TextDecoder().decode(entry.data));
      this.#audience({ kind: 'applied', id, entry });
    }
    for (const read of reads) this.#audience({ kind: 'answered', id, read: read.id, words: actor.words });
    for (const read of readsLost) this.#audience({ kind: 'lost', id, read });
  }

  #say(from: string, envelopes: readonly Outgoing[]): void {
    for (const { to, message } of envelopes) {
      this.wire.push({ from, to, message, isDelayed: false });
      this.#audience({ kind: 'said', from, to, message });
    }
  }
}

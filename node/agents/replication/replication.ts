import { majorityOf } from '../../../consensus/quorum.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Write } from '../../kernel/interface/effect.ts';
import type { Quorum } from '../../kernel/model/quorum.ts';
import { subjects } from '../../kernel/wire/large-messages.ts';
import type { LogState, MessageOf, NodeId, Position, ReplicaStep } from '../../kernel/wire/message.ts';
import { isBranch } from '../model/branch.ts';
import type { Replica } from './replica.ts';
import type { ReplicaStore } from './replica-store.ts';
import { Scrub } from './scrub.ts';
import { compareSteps, entriesOf } from './step-log.ts';

export const all: Quorum = (n) => n;

interface Progress {
  /** Whether this replica counts towards the quorum. Learners and the target of a move do not. */
  counts: boolean;
  /** Highest sequence that this replica has on disk; -1 when it has nothing of this epoch. */
  acked: number;
  /** Where its log is, by its last answer. Before that, a guess. */
  log: LogState;
  /** The committed position in the last message. `log` cannot tell: the replica ignores one from before its log. */
  told: Position | undefined;
  /** The number of the next message, or of the one in flight. */
  round: number;
  inFlight: InFlight | undefined;
  /** When the replica last answered; undefined: never. */
  heardMs: number | undefined;
  /** The bytes that it has of a copy in progress. */
  copied: number | undefined;
  /** The most that `copied` has been. */
  copiedMost: number;
  /** The replica has no capacity for the rows. */
  isFull: boolean;
}

interface InFlight {
  /** The size of the message. */
  bytes: number;
  sentMs: number;
  /** When the replica was first sent something that it has not answered. */
  sinceMs: number;
}

/** The steps that an instance has taken. */
export interface Source {
  /** The number of the newest step. */
  readonly sequence: number;
  /** Whether the steps so far begin a new history, and replace all rows. */
  readonly isNew: boolean;
  /** The writes of the steps since the last call, in batches of about that size; undefined if they must not count. */
  cut(bytesWanted: number): Uint8Array[] | undefined;
}

export interface ReplicationInit {
  context: Context;
  replicaStore: ReplicaStore;
  agent: string;
  epoch: number;
  /** Log index of the agent's creation; none for a branch. */
  created?: number | undefined;
  holders: readonly NodeId[];
  learners?: readonly NodeId[] | undefined;
  /** Omitted if this node's replica has a step of this epoch, which is only copied. */
  source?: Source;
  /** A majority when omitted. */
  quorum?: Quorum;
  onProgress(): void;
  onDeposed(): void;
}

const ageMsMax = 0xffffffff;

/**
 * The host's side of replication. It appends the steps of its instance to its own replica, and sends that replica's log
 * to the others. Each has at most one message in flight, and the next one carries everything since: a slow replica gets
 * fewer, larger messages and delays nobody.
 */
export class Replication {
  readonly #init: ReplicationInit;
  readonly #context: Context;
  readonly #replica: Replica;
  readonly #progress = new Map<NodeId, Progress>();
  #durable = -1;
  /** The newest step in this node's log; -1 before the epoch's first entry, which may have no write. */
  #appended = -1;
  #isAppending = false;
  #phase: 'waiting' | 'copying' | 'active' | 'ended' = 'waiting';
  #isPumpDue = false;
  /** When the committed position last advanced. */
  #committedMs = 0;
  #copyProgress = 0;
  #scrub: Scrub | undefined;

  constructor(init: ReplicationInit) {
    this.#init = init;
    this.#context = init.context;
    this.#replica = init.replicaStore.open(init.agent);
    for (const node of init.holders) this.#progress.set(node, newProgress(true));
    for (const node of init.learners ?? []) this.#progress.getOrInsert(node, newProgress(false));
  }

  /** Begins to replicate. `reported`: the step that a replica had when it was sealed. Others are taken to have this node's. */
  begin(reported?: (node: NodeId) => Position | undefined): void {
    if (this.#phase !== 'waiting') return;
    const { source, created } = this.#init;
    const { tip } = this.#replica;
    this.#phase = 'copying';
    this.#replica.created = created;
    for (const [node, progress] of this.#progress) {
      const end = source === undefined || source.isNew ? undefined : (reported?.(node) ?? tip);
      progress.log = end === undefined ? {} : { end };
    }
    if (source === undefined) this.#confirmHere([], tip?.sequence ?? -1);
    this.pump();
  }

  /** The log has made the epoch active. Only from now on does every later host seal these replicas. */
  activate(): void {
    if (this.#phase !== 'copying') return;
    this.#phase = 'active';
    this.#commit();
  }

  /**
   * Stops replication when its epoch or its instance ends: late answers are ignored, and nothing more is sent. The
   * progress stays, since a deposed instance reports its replicas until the log replaces it.
   */
  end(): void {
    this.#phase = 'ended';
    for (const [node, progress] of this.#progress) this.#init.replicaStore.stepWindows.leave(node, progress);
  }

  /** Undefined unless the epoch is active. */
  get scrub(): Scrub | undefined {
    if (this.#phase !== 'active') return undefined;
    const { context, epoch, holders } = this.#init;
    return (this.#scrub ??= new Scrub({ context, replica: this.#replica, epoch, holders }));
  }

  get #isRunning(): boolean {
    return this.#phase === 'copying' || this.#phase === 'active';
  }

  /** Copies the rows to one more node, which does not count for durability; undefined ends such a copy. */
  prepare(target: NodeId | undefined): void {
    for (const [node, progress] of this.#progress) {
      if (progress.counts || node === target || this.#init.learners?.includes(node)) continue;
      this.#init.replicaStore.stepWindows.leave(node, progress);
      this.#progress.delete(node);
    }
    if (target !== undefined && !this.#progress.has(target)) this.#progress.set(target, newProgress(false));
  }

  // ---- how far the replicas are ----

  /** The highest sequence that a node has on disk; -1 when there is none. */
  ackedBy(node: NodeId): number {
    return this.#progress.get(node)?.acked ?? -1;
  }

  /** Whether a node has answered last that it has no capacity for the rows. */
  isRefusedBy(node: NodeId): boolean {
    return this.#progress.get(node)?.isFull === true;
  }

  /** Bytes of a copy in progress that a node has already. */
  copiedBy(node: NodeId): number {
    return this.#progress.get(node)?.copied ?? 0;
  }

  /** The bytes that other nodes have copied. It never falls, and a copy that begins again adds only what is new. */
  get copyProgress(): number {
    return this.#copyProgress;
  }

  /** When a large message to a node last got further. */
  movedMs(node: NodeId): number {
    const { agent, epoch } = this.#init;
    return this.#context.out.transfers.movedMs(
      node,
      subjects.steps(agent, epoch, this.#progress.get(node)?.round ?? 0),
    );
  }

  /** The highest sequence that enough replicas have had on disk; -1 when there is none yet. */
  durableSequence(): number {
    return this.#durable;
  }

  /** About the size of the agent's rows, in bytes. */
  get stateBytes(): number {
    return this.#replica.bytes;
  }

  get #sequence(): number {
    return this.#init.source?.sequence ?? this.#appended;
  }

  /** The progress of each replica, or of those nodes. */
  replicaSteps(nodes = this.#init.holders): ReplicaStep[] {
    const { nowMs, settings } = this.#context;
    const holders = [...this.#progress].filter(([node]) => nodes.includes(node));
    return holders.map(([node, { acked, inFlight, heardMs, copied, isFull }]) => {
      const isInFlight = inFlight === undefined || nowMs - inFlight.sinceMs < settings.holderRetryMs;
      const keepsPace = acked >= this.#sequence || (acked >= 0 && isInFlight && copied === undefined);
      const ageMs = Math.min(heardMs === undefined ? ageMsMax : nowMs - heardMs, ageMsMax);
      const step = { known: acked >= 0, epoch: this.#init.epoch, sequence: Math.max(0, acked) };
      return { node, ...step, ageMs, keepsPace, ...(isFull && !keepsPace && { isFull }) };
    });
  }

  // ---- sending ----

  /** Sends what is due at the end of this turn, so that all steps of the turn make one entry and one message. */
  pump(): void {
    if (this.#isPumpDue || !this.#isRunning) return;
    this.#isPumpDue = true;
    this.#context.out.complete(this.#pump);
  }

  /** Appends the steps so far to this node's log at once. */
  flush(): void {
    if (this.#isRunning && this.#appended < this.#sequence) this.#append();
    this.pump();
  }

  readonly #pump = (): void => {
    this.#isPumpDue = false;
    if (this.#isRunning && this.#appended < this.#sequence && this.#isAnyIdle()) this.#append();
    if (!this.#isRunning || this.#appended < 0) return;
    const { self } = this.#context;
    const { stepWindows } = this.#init.replicaStore;
    for (const [node, progress] of this.#progress) {
      if (node === self || stepWindows.isWaiting(node, progress)) continue;
      const { inFlight, round } = progress;
      if (inFlight === undefined ? this.#lacksAny(progress) : this.#isLost(node, round, inFlight))
        this.#send(node, progress);
    }
  };

  #isLost(node: NodeId, round: number, { bytes, sentMs }: InFlight): boolean {
    const { agent, epoch, replicaStore } = this.#init;
    if (!replicaStore.stepWindows.isLost(node, bytes, sentMs)) return false;
    const movedMs = this.#context.out.transfers.movedMs(node, subjects.steps(agent, epoch, round));
    return movedMs <= sentMs || replicaStore.stepWindows.isLost(node, bytes, movedMs);
  }

  /** While all replicas are busy, steps gather in one entry, in which later writes of a row replace earlier ones. */
  #isAnyIdle(): boolean {
    if (!this.#isAppending) return true;
    for (const [node, { inFlight }] of this.#progress)
      if (node !== this.#context.self && inFlight === undefined) return true;
    return false;
  }

  /**
   * The next message tells a replica what is committed. Only when the agent has been idle for a while does that take a
   * message of its own, without which the last steps would stay in the replica's log.
   */
  #lacksAny({ acked, told }: Progress): boolean {
    const { nowMs, settings } = this.#context;
    if (acked < this.#appended) return true;
    return nowMs - this.#committedMs >= settings.foldAfterMs && compareSteps(told, this.#replica.committed) < 0;
  }

  #append(): void {
    const { source, agent, epoch, replicaStore, onDeposed } = this.#init;
    if (source === undefined) return;
    if (replicaStore.refusedBelow(agent, epoch) > epoch || replicaStore.get(agent) !== this.#replica)
      return onDeposed();
    const { sequence, isNew } = source;
    const batches = source.cut(this.#context.settings.stateChunkBytes);
    if (batches === undefined) return;
    const writes = this.#replica.append(entriesOf(isNew ? undefined : this.#replica.tip, { epoch, sequence }, batches));
    this.#confirmHere(this.#appended < 0 ? [...writes, this.#replica.head()] : writes, sequence);
  }

  #confirmHere(writes: Write[], sequence: number): void {
    this.#appended = sequence;
    this.#isAppending = true;
    this.#init.replicaStore.confirmSteps(this.#init.agent, writes, () => {
      if (!this.#isRunning) return;
      this.#isAppending = sequence < this.#appended;
      const progress = this.#progress.get(this.#context.self);
      if (progress !== undefined) Object.assign(progress, { acked: sequence, heardMs: this.#context.nowMs });
      this.#onProgress();
    });
  }

  /** Repeats the unanswered message to a node at once. */
  repeatTo(node: NodeId): void {
    const progress = this.#progress.get(node);
    if (progress?.inFlight !== undefined && !this.#init.replicaStore.stepWindows.isWaiting(node, progress))
      this.#send(node, progress);
  }

  #send(node: NodeId, progress: Progress): void {
    if (!this.#isRunning) return;
    const { agent, epoch, created, replicaStore } = this.#init;
    const { nowMs, out } = this.#context;
    const { log, round, inFlight } = progress;
    // A guess that this node's log does not have is no reason for a copy: the answer to an empty message tells more.
    const isGuess = progress.heardMs === undefined && log.end !== undefined && !this.#replica.has(log.end);
    // Nor does it take any rows to ask a full replica again.
    const entries = isGuess || progress.isFull ? [] : this.#replica.entriesFor(log);
    if (this.#replica.needsCopy) return;
    const bytes = entries?.reduce((sum, { writes }) => sum + writes.length, 0) ?? 0;
    // A message that waits for the send window counts as in flight.
    progress.inFlight = { bytes, sentMs: nowMs, sinceMs: inFlight?.sinceMs ?? nowMs };
    const later = (): void => void (this.#progress.get(node) === progress && this.#send(node, progress));
    // In a minority, a replica may answer only for branches. They must not wait behind the steps that it ignores.
    // A large message is paced by its receiver.
    const eagerBytes = bytes > this.#context.settings.eagerBytesMax ? 0 : bytes;
    if (!isBranch(agent) && !replicaStore.stepWindows.take(node, progress, eagerBytes, later)) return;
    const first = progress.acked < 0 && created !== undefined && { created };
    if (entries === undefined) {
      const { start } = this.#replica;
      const positions = { ...(log.end && { end: log.end }), ...(start && { start }) };
      const body = { agent, epoch, round, bytes: this.stateBytes, ...positions, ...first };
      return out.sendUrgent(node, { type: 'stateOffer', body });
    }
    const body: MessageOf<'replicate'> = { agent, epoch, round, entries, ...first };
    const { committed } = this.#replica;
    if (committed !== undefined) body.committed = committed;
    progress.told = committed;
    const isFirst = entries.length > 0 && entries[0]?.previous === undefined;
    if (progress.isFull || (isFirst && this.stateBytes > this.#context.settings.stateChunkBytes))
      body.bytes = this.stateBytes;
    out.sendUrgent(node, { type: 'replicate', body });
  }

  // ---- answers ----

  onReplicated(from: NodeId, { epoch, round, log, sequence = -1, copied, isFull }: MessageOf<'replicated'>): void {
    const progress = this.#progress.get(from);
    if (!this.#isRunning || progress === undefined || epoch !== this.#init.epoch) return;
    // A node that is only being prepared cannot say that this epoch is over.
    if (log === undefined) return progress.counts ? this.#init.onDeposed() : undefined;
    progress.heardMs = this.#context.nowMs;
    if (round === 0) {
      if (progress.inFlight === undefined) Object.assign(progress, { log, acked: -1 });
    } else if (round !== progress.round) progress.acked = progress.acked < 0 ? -1 : Math.max(progress.acked, sequence);
    else {
      this.#init.replicaStore.stepWindows.answered(from, progress);
      progress.isFull = isFull === true;
      progress.copied = copied;
      const gained = Math.max(0, (copied ?? 0) - progress.copiedMost);
      progress.copiedMost += gained;
      this.#copyProgress += gained;
      progress.acked = sequence;
      // The offer stays in flight, and is repeated after a while.
      if (copied !== undefined || progress.isFull) return;
      progress.log = log;
      progress.round += 1;
      progress.inFlight = undefined;
    }
    this.#onProgress();
  }

  #onProgress(): void {
    const acked = this.#progress
      .values()
      .filter(({ counts }) => counts)
      .map((progress) => progress.acked)
      .toArray();
    const durable = acked.sort((a, b) => b - a)[(this.#init.quorum ?? majorityOf)(acked.length) - 1] ?? -1;
    if (durable > this.#durable) {
      this.#durable = durable;
      this.#commit();
    }
    this.#init.onProgress();
    this.pump();
  }

  #commit(): void {
    if (this.#phase !== 'active' || this.#durable < 0) return;
    this.#committedMs = this.#context.nowMs;
    this.#replica.commitStep({ epoch: this.#init.epoch, sequence: this.#durable, checksum: 0 });
  }
}

const newProgress = (counts: boolean): Progress => ({
  counts,
  acked: -1,
  log: {},
  told: undefined,
  round: 1,
  inFlight: undefined,
  heardMs: undefined,
  copied: undefined,
  copiedMost: 0,
  isFull: false,
});

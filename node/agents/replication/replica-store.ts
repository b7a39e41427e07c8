import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Write } from '../../kernel/interface/effect.ts';
import type { RowStore, TableWritten } from '../../kernel/interface/row-store.ts';
import { SendWindows } from '../../kernel/wire/flow-control.ts';
import { type LogState, type MessageOf, type NodeId, type Position, replicated } from '../../kernel/wire/message.ts';
import { digestOf, sliceOf } from '../../lib/rows/batch.ts';
import { keyOfBytes, unlessDamaged } from '../../lib/rows/rows.ts';
import { isBranch } from '../model/branch.ts';
import { Copies } from './copies.ts';
import { Folding } from './folding.ts';
import { Replica, type ReplicaParts } from './replica.ts';
import type { Restored } from './restored.ts';
import { pieceFor, type RowCopy, type RowCopyInit } from './row-copy.ts';
import { RowQueue } from './row-queue.ts';
import { outvoted } from './scrub.ts';
import { areChained, compareSteps, isSamePosition, positionOf } from './step-log.ts';

/** What the node knows of its disk, and from the replicated log. */
export interface ReplicaFacts {
  /** Whether the agent was deleted after this epoch began. */
  isOver(agent: string, epoch: number): boolean;
  /** The free space on this node's disk beyond its reserve. */
  roomBytes(): number;
  /** The agent's host and epoch, if this node is one of its replicas. */
  placementOf(agent: string): { host: NodeId; epoch: number } | undefined;
}

type Answer = (replicated: MessageOf<'replicated'>) => void;
type FromHost = Pick<MessageOf<'replicate'>, 'agent' | 'epoch' | 'round'>;

/**
 * All replicas on this node, including those of its own agents. A replica obeys the highest epoch that it has seen: a
 * seal is a durable promise to refuse every lower epoch (Vertical Paxos, Lamport et al. 2009), which fences the previous
 * host. Every answer is sent only after the write that it reports is durable.
 */
export class ReplicaStore {
  /** The limit on the steps that this node's agents have sent to other replicas. */
  readonly stepWindows: SendWindows;
  readonly #context: Context;
  readonly #facts: ReplicaFacts;
  readonly #parts: ReplicaParts;
  readonly #replicas = new Map<string, Replica>();
  readonly #folding: Folding;
  readonly #copies: Copies;
  /** The replicas that may need a copy, of which their hosts have to hear. */
  readonly #incomplete = new Set<Replica>();
  #reportMs = 0;
  /** Agents whose rows were refused for lack of capacity. */
  readonly #refusedAsFull = new Set<string>();
  #later: (() => void)[] = [];

  constructor(context: Context, rows: RowStore, restored: Pick<Restored, 'replicas'>, facts: ReplicaFacts) {
    const queue = new RowQueue(rows, context.out);
    this.#context = context;
    this.#facts = facts;
    this.stepWindows = new SendWindows(context);
    this.#folding = new Folding(context, queue);
    this.#copies = new Copies(context, (request) => this.piece(request));
    this.#parts = {
      context,
      queue,
      onChanged: (replica) => this.#folding.onChanged(replica),
      onDamaged: (replica, why) => this.#onDamaged(replica, why),
    };
    for (const [agent, found] of restored.replicas) {
      const replica = this.open(agent);
      replica.restore(found);
      if (replica.needsCopy) this.#incomplete.add(replica);
    }
    // A node that ended between the deletion of a replica's records and that of its table has left the table.
    const isStray = (table: string): boolean => {
      const { head, entries } = restored.replicas.get(table) ?? {};
      return head?.start === undefined && head?.isIncomplete !== true && !entries?.length;
    };
    const strays = unlessDamaged(() => rows.tables().filter(isStray)) ?? [];
    if (strays.length > 0) queue.write(strays.map((table) => ({ table, batches: undefined, position: undefined })));
  }

  get(agent: string): Replica | undefined {
    return this.#replicas.get(agent);
  }

  /** The agent's replica, which is empty if this node had none. */
  open(agent: string): Replica {
    return this.#replicas.getOrInsertComputed(agent, () => new Replica(agent, this.#parts));
  }

  /** Agents of which this node stores anything. */
  agents(): Iterable<string> {
    return this.#replicas.keys();
  }

  /**
   * The newest step of an agent that this node has confirmed, with epoch 0 for none, and the epoch below which it
   * refuses. Undefined when nothing is known of the agent.
   */
  stepOf(agent: string): { epoch: number; sequence: number; sealedEpoch: number } | undefined {
    const replica = this.#replicas.get(agent);
    const { epoch = 0, sequence = 0 } = replica?.kept ?? {};
    return replica && { epoch, sequence, sealedEpoch: replica.sealedEpoch };
  }

  /** About the size of the largest replica on this node. */
  get replicaBytesMax(): number {
    return this.#replicas.values().reduce((most, { bytes }) => Math.max(most, bytes), 0);
  }

  /** The epoch below which this node refuses, because of its own seal or because the log says that the agent was deleted. */
  refusedBelow(agent: string, epoch: number): number {
    // The number of a branch is no log index, and a restore raises the index above such numbers.
    const isOver = !isBranch(agent) && this.#facts.isOver(agent, epoch);
    return isOver ? epoch + 1 : (this.#replicas.get(agent)?.sealedEpoch ?? 0);
  }

  /**
   * Calls `done` once the writes are durable, since other nodes rely on the answer. Replicas of a branch answer even while
   * this node withholds other answers, because branches work without a majority.
   */
  promise(agent: string, writes: Write[], done: () => void): void {
    this.#context.out.persist(writes, done, isBranch(agent));
  }

  /** Like `promise`, for steps: the answer also waits while the tables lag, which slows the host down. */
  confirmSteps(agent: string, writes: Write[], done: () => void): void {
    this.promise(agent, writes, () => this.#folding.whenKeepingUp(done));
  }

  // ---- a new host ----

  /** Promises to refuse all lower epochs, and answers with the step that is here. `has`: see `Seal`. */
  seal(agent: string, epoch: number, has: LogState | undefined, answer: (sealed: MessageOf<'sealed'>) => void): void {
    const sealedEpoch = this.refusedBelow(agent, epoch);
    if (epoch < sealedEpoch) return answer({ agent, epoch, granted: false, sealedEpoch, entries: [] });
    const replica = this.open(agent);
    const { kept, tip } = replica;
    this.#copies.stop(replica, epoch);
    const sealed: MessageOf<'sealed'> = { agent, epoch, granted: true, sealedEpoch: epoch, entries: [] };
    if (has !== undefined && kept !== undefined && isSamePosition(kept, tip) && !isSamePosition(tip, has.end)) {
      sealed.entries = replica.entriesFor(has) ?? [];
    }
    if (has !== undefined) sealed.answers = has;
    if (has !== undefined && sealed.entries.length === 0 && replica.start !== undefined) sealed.start = replica.start;
    if (kept !== undefined) sealed.kept = kept;
    if (!replica.isComplete) sealed.isIncomplete = true;
    // The head is encoded last, since reading the entries may have marked the replica as damaged.
    this.promise(agent, epoch > replica.sealedEpoch ? [replica.seal(epoch)] : [], () => answer(sealed));
  }

  /** Whether the epoch is still valid here: no higher one has been sealed. */
  confirm({ agent, epoch, round }: MessageOf<'confirm'>): MessageOf<'confirmed'> {
    const sealedEpoch = this.refusedBelow(agent, epoch);
    return { agent, epoch, round, standing: sealedEpoch <= epoch, sealedEpoch };
  }

  // ---- the host's steps ----

  /** The replica for a message of a host; undefined if the epoch is refused here, which is answered. */
  #replicaFor({ agent, epoch, round }: FromHost, answer: Answer): Replica | undefined {
    // A branch is sealed here before it begins. If nothing is known of a branch, it has ended, and its host does not
    // know that yet.
    const isEnded = !this.#replicas.has(agent) && isBranch(agent);
    if (!isEnded && epoch >= this.refusedBelow(agent, epoch)) return this.open(agent);
    answer({ agent, epoch, round });
    return undefined;
  }

  replicate(message: MessageOf<'replicate'>, answer: Answer): void {
    const { epoch, entries, committed, created } = message;
    const replica = this.#replicaFor(message, answer);
    if (replica === undefined || !areChained(entries)) return;
    if (message.bytes !== undefined && replica.tip?.epoch !== epoch && this.#isFull(replica, message.bytes))
      return answer({ agent: message.agent, epoch, round: message.round, log: {}, isFull: true });
    const last = entries.at(-1);
    // An epoch has one history, so its replica needs nothing of a delayed message, and must not go back to it.
    const isStale = replica.isComplete && replica.tip?.epoch === epoch && compareSteps(replica.tip, last) >= 0;
    const isSealed = replica.sealedEpoch === epoch;
    const accepted = isStale ? [] : replica.accept(entries);
    const writes = accepted ?? [];
    if (writes.length > 0) this.#copies.stop(replica);
    // Entries of earlier epochs come before the host's own, and must not be mixed with those of another host.
    if (writes.length > 0 && (!isSealed || (created ?? replica.created) !== replica.created)) {
      replica.created = created ?? replica.created;
      writes.push(replica.seal(epoch));
    }
    if (accepted !== undefined && !replica.needsCopy)
      replica.commit(last && compareSteps(last, committed) < 0 ? last : committed);
    // The replica had all entries, and may have an abandoned tail behind them. The host has to go on from its own.
    const end = !isStale && accepted?.length === 0 && last !== undefined ? positionOf(last) : undefined;
    this.#answer(replica, message, writes, answer, end);
  }

  /** Answers where the replica is. The write that got it there may be in progress, so the answer waits for all so far. */
  #answer(replica: Replica, { agent, epoch, round }: FromHost, writes: Write[], answer: Answer, end?: Position): void {
    const { tip, logState } = replica;
    const body: MessageOf<'replicated'> = {
      agent,
      epoch,
      round,
      log: end === undefined ? logState : { ...logState, end },
    };
    if (tip?.epoch === epoch && replica.isComplete) body.sequence = tip.sequence;
    this.confirmSteps(agent, writes, () => answer(body));
  }

  /** Copies the host's rows, unless the replica has moved on since the host looked. */
  offer(source: NodeId, offer: MessageOf<'stateOffer'>, answer: Answer): void {
    const { agent, epoch, round, created } = offer;
    const into = this.#replicaFor(offer, answer);
    if (into === undefined) return;
    const answerLog = (): void => this.#answer(into, offer, [], answer);
    if (!into.needsCopy && (!into.endsAt(offer.end) || into.learnStart(offer.start))) return answerLog();
    if (this.#isFull(into, offer.bytes)) {
      this.#copies.stop(into);
      return answer({ agent, epoch, round, log: {}, isFull: true });
    }
    if (epoch > into.sealedEpoch || (created ?? into.created) !== into.created) {
      into.created = created ?? into.created;
      this.#context.out.persist([into.seal(epoch)]);
    }
    this.#incomplete.add(into);
    const copied = this.#copies.offer({ into, source, agent, epoch }, offer.bytes, answerLog);
    answer({ agent, epoch, round, log: {}, copied });
  }

  /**
   * True if the disk has no room for the rest of a copy. The host offers it again. Sizes are estimates, so a replica that
   * has nearly all of the rows always catches up.
   */
  #isFull({ agent, bytes: here }: Replica, bytes: number): boolean {
    const roomBytes = this.#facts.roomBytes();
    if (bytes - here <= Math.max(roomBytes, bytes / 8)) {
      this.#refusedAsFull.delete(agent);
      return false;
    }
    if (this.#refusedAsFull.has(agent)) return true;
    this.#refusedAsFull.add(agent);
    const text = `${this.#context.profile.name} has no room for the state of ${agent}: it has ${bytes} bytes, and ${roomBytes} are free beyond the reserve`;
    reportLocally(this.#context, 'holderFull', text, { agent, bytes });
    return true;
  }

  // ---- copies ----

  /** Begins to copy rows into a replica of this node, ahead of the copies that hosts have offered. */
  copy(init: RowCopyInit): RowCopy {
    this.#copies.stop(init.into);
    this.#incomplete.add(init.into);
    return this.#copies.begin(init);
  }

  /** The copy into an agent's replica that is under way. */
  copyInto(agent: string): RowCopy | undefined {
    const replica = this.#replicas.get(agent);
    return replica && this.#copies.into(replica);
  }

  /** The next piece of another node's copy. */
  piece(request: MessageOf<'stateFetch'>): MessageOf<'statePiece'> {
    const { agent, epoch } = request;
    const replica = epoch < this.refusedBelow(agent, epoch) ? undefined : this.#replicas.get(agent);
    return pieceFor(request, replica, this.#context.settings.copyPieceBytes);
  }

  onPiece(from: NodeId, piece: MessageOf<'statePiece'>): void {
    this.#copies.onPiece(from, piece);
  }

  onRowsWritten(tables: TableWritten[]): void {
    this.#parts.queue.onWritten(tables);
  }

  // ---- damage ----

  /** The digest of a range for the host's scrub; undefined if this replica cannot read it at that step. */
  scrub(request: MessageOf<'scrub'>): MessageOf<'scrubbed'> | undefined {
    const { agent, epoch, round, position, from, to } = request;
    const replica = this.#replicas.get(agent);
    const rows = replica?.sealedEpoch === epoch ? replica.rowsAt(position) : undefined;
    const range = { from: keyOfBytes(from), to: keyOfBytes(to) };
    const slice = rows && unlessDamaged(() => sliceOf(rows, range, this.#context.settings.copyPieceBytes));
    return slice && { agent, epoch, round, digest: digestOf(slice.puts) };
  }

  onOutvoted({ agent, epoch }: MessageOf<'outvoted'>): void {
    const replica = this.#replicas.get(agent);
    if (replica?.sealedEpoch === epoch) replica.markDamaged(outvoted);
  }

  #onDamaged(replica: Replica, why: string): void {
    const { agent } = replica;
    this.#incomplete.add(replica);
    this.#reportMs = 0;
    const text = `the replica of ${agent} on ${this.#context.profile.name} is damaged: ${why}. It is repaired from another replica`;
    reportLocally(this.#context, 'replicaDamaged', text, { agent, reason: why });
  }

  /** The host of an idle agent sends nothing, so it would not find out that a replica needs a copy. */
  #reportIncomplete(): void {
    const { nowMs, settings, self, out } = this.#context;
    if (nowMs < this.#reportMs) return;
    this.#reportMs = nowMs + 2 * settings.holderRetryMs;
    for (const replica of this.#incomplete) {
      const { agent } = replica;
      if (this.#copies.has(replica)) continue;
      if (!replica.needsCopy) this.#incomplete.delete(replica);
      const placement = replica.needsCopy ? this.#facts.placementOf(agent) : undefined;
      if (placement === undefined || placement.host === self) continue;
      out.sendUrgent(placement.host, replicated({ agent, epoch: placement.epoch, round: 0, log: {} }));
    }
  }

  // ---- deleting ----

  /** Drops an agent's rows, but still refuses every epoch below `below`. Does nothing while they are being copied. */
  dropState(agent: string, below: number): void {
    const replica = this.#replicas.get(agent);
    if (replica === undefined || this.#copies.has(replica)) return;
    replica.sealedEpoch = Math.max(replica.sealedEpoch, below);
    replica.drop(false);
  }

  /**
   * Removes agents that a snapshot of the log up to `index` no longer has: this node does not see the commands that
   * deleted them. The log has no record under the name of a branch, so branches are left to `BranchStore`.
   */
  onSnapshotInstalled(index: number, isThere: (agent: string) => boolean): void {
    for (const agent of [...this.#replicas.keys()]) if (!isBranch(agent) && !isThere(agent)) this.onGone(agent, index);
  }

  /** Removes the agent that was deleted at that log index. Records of a later agent of the same name stay. */
  onGone(agent: string, index: number): void {
    const replica = this.#replicas.get(agent);
    if (replica === undefined || replica.sealedEpoch > index) return;
    this.#replicas.delete(agent);
    this.#refusedAsFull.delete(agent);
    this.#copies.stop(replica);
    replica.drop(true);
  }

  // ---- time ----

  /** Queues work that reads much, so that it does not share its turn with other such work. */
  later(run: () => void): void {
    this.#later.push(run);
  }

  /** When `runLater` has work. */
  get laterMs(): number {
    return this.#later.length > 0 || this.#copies.hasLocalRequests ? this.#context.nowMs : Number.POSITIVE_INFINITY;
  }

  runLater(): void {
    this.#copies.serveLocal();
    this.#later.shift()?.();
  }

  /** What was sent to that node while its connection changed may be lost. */
  onConnectionChanged(node: NodeId): void {
    this.stepWindows.onConnectionChanged(node);
  }

  tick(): void {
    this.#folding.tick();
    this.#copies.tick();
    this.stepWindows.tick();
    this.#reportIncomplete();
  }
}

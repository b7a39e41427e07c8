import type { Context } from '../../kernel/interface/context.ts';
import type { Write } from '../../kernel/interface/effect.ts';
import { keys, type ReplicaRecord, writeReplica } from '../../kernel/log/records.ts';
import { limits, replicatedBytesMax } from '../../kernel/model/settings.ts';
import { SendWindows } from '../../kernel/wire/flow-control.ts';
import type { Checkpoint, Known, MessageOf, NodeId, TaskResult } from '../../kernel/wire/message.ts';
import { noBytes } from '../../lib/text.ts';
import { isBranch } from '../model/branch.ts';
import { fits } from '../model/state-change.ts';
import { IncomingCopies } from './incoming-copies.ts';
import { type Restored, type RestoredReplica, stateOnDisk } from './restored.ts';
import { encodeManifest, StateBytes } from './state-bytes.ts';
import { FetchWindow, piecesFor } from './state-copy.ts';
import { type ResultsAhead, StoredResults, StoredState, Sweep } from './stored-state.ts';

interface StoredReplica {
  /** Every lower epoch is refused. */
  sealedEpoch: number;
  epoch: number;
  sequence: number;
  /** Log index of the creation of the agent whose state this is; undefined when unknown. */
  created?: number | undefined;
  stored: StoredState;
  results: StoredResults;
}

/** A step of an agent as this node stores it. */
export interface StoredStep {
  epoch: number;
  sequence: number;
  state: StateBytes;
  results: TaskResult[];
}

/** A position beyond every real one. A replica that gets it in a seal request answers without its state. */
export const knowsAll: Known = { epoch: Number.MAX_SAFE_INTEGER, sequence: 0, checksum: 0 };

/** Whether a node that has the step `known` needs nothing from a replica: the replica's step is older, or the same. */
export function isKnown({ epoch, sequence, checksum }: Known, known: Known | undefined): boolean {
  if (known === undefined) return false;
  if (epoch !== known.epoch) return epoch < known.epoch;
  return sequence < known.sequence || (sequence === known.sequence && checksum === known.checksum);
}

/**
 * All replicas of agent state on this node, including those of its own agents. A replica obeys the highest epoch that
 * it has seen: a seal is a durable promise to refuse every lower epoch (Vertical Paxos, Lamport et al. 2009), which
 * fences the previous host. Every answer is sent only after the write that it reports is durable.
 */
export class ReplicaStore {
  readonly #context: Context;
  /** Whether the log says that the agent was deleted after this epoch began. */
  readonly #isOver: (agent: string, epoch: number) => boolean;
  readonly #replicas = new Map<string, StoredReplica>();
  /** The limit on requested bytes, shared by all states that this node fetches, for a replica or to run an agent. */
  readonly window: FetchWindow;
  /** The limit on the steps that this node's agents have sent to other replicas. */
  readonly stepWindows: SendWindows;
  /**
   * The same for offers of large states. A busy replica leaves these without an answer, and steps must not wait for
   * that.
   */
  readonly offerWindows: SendWindows;
  readonly #copies: IncomingCopies;
  readonly #sweep = new Sweep();

  /** `isLost`: whether the log says that a node is not alive. */
  constructor(
    context: Context,
    restored: Restored,
    isOver: (agent: string, epoch: number) => boolean,
    isLost: (node: NodeId) => boolean = () => false,
  ) {
    this.#context = context;
    this.#isOver = isOver;
    this.window = new FetchWindow(context.settings.stateFetchBytesMax);
    this.stepWindows = new SendWindows(context);
    this.offerWindows = new SendWindows(context);
    this.#copies = new IncomingCopies(context, this.window, this.#sweep, () => this.#heldBytes(), isLost);
    if (restored.strays.length > 0) {
      context.out.persist(restored.strays.map((key) => ({ key, value: undefined })));
    }
    for (const [agent, found] of restored.holders) {
      const { sealedEpoch, epoch, sequence, created } = found.record;
      const stored = this.#restored(agent, found);
      const results = new StoredResults(agent, context.settings, found.record.table, found.results);
      this.#replicas.set(agent, { sealedEpoch, epoch, sequence, created, stored, results });
    }
  }

  /** Throws when the state on disk does not match its record. */
  #restored(agent: string, found: RestoredReplica): StoredState {
    const stored = stateOnDisk(agent, this.#context.settings, found);
    if (stored.state.checksum === found.record.checksum) return stored;
    throw new Error(`the state of ${agent} on the disk is not what was written as step ${found.record.sequence}`);
  }

  #heldBytes(): number {
    let bytes = 0;
    for (const { stored } of this.#replicas.values()) bytes += stored.state.length;
    return bytes;
  }

  /** Total size of the states that are stored here or on their way here. */
  get keptBytes(): number {
    return this.#heldBytes() + this.#copies.bytes;
  }

  /** The newest step of an agent that is stored here, from any epoch; undefined when there is none. */
  storedStep(agent: string): StoredStep | undefined {
    const replica = this.#replicas.get(agent);
    if (replica === undefined || replica.epoch === 0) return undefined;
    const { epoch, sequence, stored, results } = replica;
    return { epoch, sequence, state: stored.state, results: results.all() };
  }

  /**
   * The step of an agent that is stored here, and the epoch below which this node refuses; undefined when nothing is
   * known of the agent.
   */
  stepOf(agent: string): { epoch: number; sequence: number; sealedEpoch: number } | undefined {
    return this.#replicas.get(agent);
  }

  /** Agents of which this node stores anything. */
  agents(): Iterable<string> {
    return this.#replicas.keys();
  }

  /**
   * Promises to refuse all lower epochs, and answers with the step that is stored here. The state is left out if the
   * node that asks has the same or a newer one.
   */
  seal(agent: string, epoch: number, known: Known | undefined, answer: (sealed: MessageOf<'sealed'>) => void): void {
    const refusedBelow = this.#refusedBelow(agent, epoch);
    if (epoch < refusedBelow) {
      answer({ agent, epoch, granted: false, sealedEpoch: refusedBelow });
      return;
    }
    const replica = this.#replicaOf(agent);
    const kept = { epoch: replica.epoch, sequence: replica.sequence, checksum: replica.stored.state.checksum };
    const checkpoint = replica.epoch > 0 && !isKnown(kept, known) ? this.#checkpoint(replica) : undefined;
    const more = { ...(replica.epoch > 0 && { kept }), ...(checkpoint && { checkpoint }) };
    const sealed = { agent, epoch, granted: true, sealedEpoch: epoch, ...more };
    if (epoch > replica.sealedEpoch) {
      this.#copies.stop(agent, epoch);
      replica.sealedEpoch = epoch;
      this.#promise(agent, [this.#write(agent, replica)], () => answer(sealed));
    } else this.#promise(agent, [], () => answer(sealed));
  }

  /** Of a large state only the manifest is sent: a node that needs the parts fetches them. */
  #checkpoint({ epoch, sequence, stored, results }: StoredReplica): Checkpoint {
    const { state } = stored;
    const step = { epoch, sequence, results: results.all() };
    if (state.length <= this.#context.settings.stateChunkBytes) return { ...step, state: state.bytes() };
    return { ...step, state: noBytes, parts: encodeManifest(state), checksum: state.checksum };
  }

  /** Takes over the host's state, in full or as changes to the state that is here. */
  replicate(message: MessageOf<'replicate'>, answer: (replicated: MessageOf<'replicated'>) => void): void {
    if (this.#isAnswered(message, answer)) return;
    const { agent, epoch, sequence } = message;
    const replica = this.#replicaOf(agent);
    const { sealedEpoch } = replica;
    const reply = { agent, epoch, sequence, accepted: false, needsFull: false, sealedEpoch };
    const isBase = replica.epoch === message.previousEpoch && replica.sequence === message.previousSequence;
    if (!message.full && !(replica.epoch > 0 && isBase)) {
      // The answer for that step was late or lost. The host continues from the step that is here and need not send the
      // full state.
      if (replica.epoch === epoch && replica.sequence >= message.previousSequence)
        this.#confirmStored(replica, reply, answer);
      else answer({ ...reply, needsFull: true });
      return;
    }
    const state = this.#stateAfter(replica, message);
    if (state === undefined) {
      // An invalid full state is not requested again: the host repeats it after a while.
      if (!message.full) answer({ ...reply, needsFull: true });
      return;
    }
    const writes = message.full ? replica.results.replace(message.results) : replica.results.extend(message);
    if (message.full) writes.push(...this.#replace(agent, replica, state, message.created));
    else writes.push(...replica.stored.extend(state, sequence, message.changes));
    // After a recovery, an agent may have taken over the state of its successor.
    if (message.created !== undefined) replica.created = message.created;
    this.#commitStep(replica, writes, message, () => answer({ ...reply, accepted: true, sealedEpoch: epoch }));
  }

  /** Makes a step the stored one, together with the other writes that it needs. */
  #commitStep(
    replica: StoredReplica,
    writes: Write[],
    step: { agent: string; epoch: number; sequence: number },
    done: () => void,
  ): void {
    const { agent, epoch, sequence } = step;
    // `#isAnswered` has turned away every such step. Storing one would lose acknowledged tasks.
    if (epoch < replica.sealedEpoch || (epoch === replica.epoch && sequence < replica.sequence))
      throw new Error(`step ${sequence} of epoch ${epoch} of ${agent} is behind the replica's seal or its stored step`);
    replica.sealedEpoch = epoch;
    replica.epoch = epoch;
    replica.sequence = sequence;
    writes.push(this.#write(agent, replica));
    this.#promise(agent, writes, done);
  }

  /**
   * Calls `done` once the writes are durable, since other nodes rely on the answer. Replicas of a branch answer even
   * while this node withholds other answers, because branches work without a majority.
   */
  #promise(agent: string, writes: Write[], done: () => void): void {
    this.#context.out.persist(writes, done, isBranch(agent));
  }

  /** Takes over the host's state part by part. `local`: the host is this node, and the parts are in memory. */
  offer(
    from: NodeId,
    offer: MessageOf<'stateOffer'>,
    answer: (replicated: MessageOf<'replicated'>) => void,
    local?: StateBytes,
  ): void {
    if (this.#isAnswered(offer, answer)) return;
    const { agent, epoch, sequence } = offer;
    const replica = this.#replicaOf(agent);
    const done = (state: StateBytes, ahead: ResultsAhead | undefined): void => {
      // Other steps or seals may have arrived since the copy began.
      if (this.#replicas.get(agent) !== replica || this.#isAnswered(offer, answer)) {
        if (ahead !== undefined) this.#context.out.persist(this.#sweep.begin(agent, ahead.keys()));
        return;
      }
      const writes = ahead === undefined ? replica.results.replace(offer.results) : this.#take(agent, replica, ahead);
      writes.push(...this.#replace(agent, replica, state, offer.created));
      const reply = { agent, epoch, sequence, accepted: true, needsFull: false, sealedEpoch: epoch };
      this.#commitStep(replica, writes, offer, () => answer(reply));
    };
    const begin = (): void => {
      if (this.#isAnswered(offer, answer)) return;
      this.#copies.begin(from, offer, replica, { done, repeat: begin }, local);
      const { sealedEpoch } = replica;
      const full = { agent, epoch, sequence, accepted: false, needsFull: true, sealedEpoch, isFull: true };
      if (this.#copies.isRefusedAsFull(agent)) answer(full);
    };
    this.#copies.onOffer(from, offer, begin);
  }

  /** Answers at once if there is nothing to take over: the epoch is refused here, or the step is stored already. */
  #isAnswered(
    { agent, epoch, sequence }: { agent: string; epoch: number; sequence: number },
    answer: (replicated: MessageOf<'replicated'>) => void,
  ): boolean {
    const replica = this.#replicas.get(agent);
    // A branch is sealed here before it begins. If nothing is known of a branch, it has ended, and its host does not
    // know that yet.
    const isEnded = replica === undefined && isBranch(agent);
    const sealedEpoch = isEnded ? epoch + 1 : this.#refusedBelow(agent, epoch);
    const reply = { agent, epoch, sequence, accepted: false, needsFull: false, sealedEpoch };
    if (epoch < sealedEpoch) {
      answer(reply);
      return true;
    }
    if (replica?.epoch !== epoch || replica.sequence < sequence) return false;
    this.#confirmStored(replica, reply, answer);
    return true;
  }

  /**
   * Confirms the step that is stored here. Its write may still be in progress, so the answer waits for all writes so
   * far.
   */
  #confirmStored(
    { sequence }: StoredReplica,
    reply: MessageOf<'replicated'>,
    answer: (replicated: MessageOf<'replicated'>) => void,
  ): void {
    this.#promise(reply.agent, [], () => answer({ ...reply, sequence, accepted: true }));
  }

  /**
   * Drops an agent's state and results, but still refuses every epoch below `below`. Does nothing while a copy of the
   * agent's state is on its way here.
   */
  dropState(agent: string, below: number): void {
    const replica = this.#replicas.get(agent);
    if (replica === undefined || replica.epoch === 0 || this.#copies.isInProgress(agent)) return;
    replica.sealedEpoch = Math.max(replica.sealedEpoch, below);
    replica.epoch = 0;
    replica.sequence = 0;
    const writes = this.#sweep.begin(agent, replica.results.clear());
    writes.push(...this.#replace(agent, replica, StateBytes.of(noBytes, this.#context.settings.statePartBytes)));
    this.#context.out.persist([...writes, this.#write(agent, replica)]);
  }

  /** See `IncomingCopies.later`. */
  later(key: string, parts: number, run: () => void): void {
    this.#copies.later(key, parts, run);
  }

  get laterMs(): number {
    return this.#copies.laterMs;
  }

  runLater(): void {
    this.#copies.runLater();
  }

  onPieces(from: NodeId, pieces: MessageOf<'statePieces'>): void {
    this.#copies.onPieces(from, pieces);
  }

  /** The requested parts, if they belong to the step that is stored here. */
  pieces(request: MessageOf<'stateFetch'>): MessageOf<'statePieces'> {
    const replica = this.#replicas.get(request.agent);
    const { state } = replica?.stored ?? {};
    const has =
      replica?.epoch === request.epoch && replica.sequence === request.sequence && state?.checksum === request.checksum;
    return piecesFor(request, has ? state : undefined, this.#context.settings.stateChunkBytes);
  }

  /** What was sent to that node while there was no connection may be lost. */
  onConnected(node: NodeId): void {
    this.stepWindows.onConnectionChanged(node);
    this.offerWindows.onConnectionChanged(node);
  }

  /** The parts that were requested from that node will not come. */
  onDisconnected(node: NodeId): void {
    this.stepWindows.onConnectionChanged(node);
    this.offerWindows.onConnectionChanged(node);
    this.window.silent.add(node, this.#context.nowMs);
  }

  tick(): void {
    this.#copies.tick();
    this.stepWindows.tick();
    this.offerWindows.tick();
    const swept = this.#sweep.tick();
    if (swept.length > 0) this.#context.out.persist(swept);
  }

  /**
   * The state after a step; undefined when the message is invalid, or its changes do not fit the state that is here.
   */
  #stateAfter(
    replica: StoredReplica,
    { full, state, changes, checksum }: MessageOf<'replicate'>,
  ): StateBytes | undefined {
    const bytes = full ? state.byteLength : changes.reduce((sum, { inserted }) => sum + inserted.byteLength, 0);
    if (bytes > limits.stateMessageBytesMax) return undefined;
    let after = full ? StateBytes.of(state, this.#context.settings.statePartBytes) : replica.stored.state;
    for (const change of full ? [] : changes) {
      if (!fits(change, after.length, replicatedBytesMax)) return undefined;
      after = after.splice(change);
    }
    return after.checksum === checksum ? after : undefined;
  }

  /** Whether the epoch is still valid here: no higher one has been sealed. */
  confirm({ agent, epoch, round }: MessageOf<'confirm'>): MessageOf<'confirmed'> {
    const sealedEpoch = this.#refusedBelow(agent, epoch);
    return { agent, epoch, round, standing: sealedEpoch <= epoch, sealedEpoch };
  }

  /**
   * The epoch below which this node refuses, because of its own seal or because the log says that the agent was
   * deleted.
   */
  #refusedBelow(agent: string, epoch: number): number {
    // The number of a branch is no log index, and a restore raises the index above such numbers.
    return !isBranch(agent) && this.#isOver(agent, epoch) ? epoch + 1 : (this.#replicas.get(agent)?.sealedEpoch ?? 0);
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
    this.#copies.forget(agent);
    const { writes, stale } = replica.stored.remove();
    const swept = [stale, replica.results.keys()].flatMap((each) => this.#sweep.begin(agent, each));
    this.#context.out.persist([{ key: keys.replica(agent), value: undefined }, ...writes, ...swept]);
  }

  #replicaOf(agent: string): StoredReplica {
    const known = this.#replicas.get(agent);
    if (known !== undefined) return known;
    // A deleted agent of the same name used the same keys.
    const swept = this.#sweep.finish(agent);
    if (swept.length > 0) this.#context.out.persist(swept);
    const stored = new StoredState(agent, this.#context.settings);
    const results = new StoredResults(agent, this.#context.settings);
    const replica: StoredReplica = { sealedEpoch: 0, epoch: 0, sequence: 0, stored, results };
    this.#replicas.set(agent, replica);
    return replica;
  }

  #replace(agent: string, replica: StoredReplica, state: StateBytes, created?: number): Write[] {
    replica.created = created;
    const { writes, stale } = replica.stored.replace(state);
    return [...writes, ...this.#sweep.begin(agent, stale, writes.length)];
  }

  #take(agent: string, { results }: StoredReplica, ahead: ResultsAhead): Write[] {
    return this.#sweep.begin(agent, results.take(ahead));
  }

  #write(agent: string, { sealedEpoch, epoch, sequence, created, stored, results }: StoredReplica): Write {
    const { checksum } = stored.state;
    const record: ReplicaRecord = { sealedEpoch, epoch, sequence, state: stored.inline(), checksum };
    if (results.number > 0) record.table = results.number;
    if (created !== undefined) record.created = created;
    return writeReplica(agent, record);
  }
}

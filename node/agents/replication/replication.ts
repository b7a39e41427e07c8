import { majorityOf } from '../../../consensus/quorum.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Quorum } from '../../kernel/model/quorum.ts';
import type { SendWindows } from '../../kernel/wire/flow-control.ts';
import type { MessageOf, NodeId, ReplicaStep, TaskResult } from '../../kernel/wire/message.ts';
import { noBytes } from '../../lib/text.ts';
import { isBranch } from '../model/branch.ts';
import type { StateChange } from '../model/state-change.ts';
import type { ReplicaStore } from './replica-store.ts';
import type { StateBytes } from './state-bytes.ts';
import { encodeManifest } from './state-bytes.ts';
import { bytesOfOffer, bytesOfResults, isSameVersion, piecesFor } from './state-copy.ts';

export const all: Quorum = (n) => n;

interface Progress {
  /** Whether this replica counts towards the quorum. The target of a move does not, like a learner in Raft. */
  counts: boolean;
  /** Highest sequence that this replica has on disk; -1 when it has nothing of this epoch. */
  acked: number;
  /**
   * The step of an earlier epoch that the replica may have, and from which this epoch continues. A replica without it
   * asks for the full state.
   */
  base: Base | undefined;
  inFlight: InFlight | undefined;
  /** When the replica last answered; undefined: never. */
  heardMs: number | undefined;
  /** The replica has no capacity for the state. */
  isFull: boolean;
}

interface InFlight {
  sequence: number;
  /** The size of the message. */
  bytes: number;
  sentMs: number;
  /** When the replica was first sent something that it has not answered. */
  sinceMs: number;
  /**
   * A state too large for one message, as of the first offer. The same state is offered until the replica has it,
   * whatever changes meanwhile.
   */
  offered?: { offer: MessageOf<'stateOffer'>; state: StateBytes; copied: number };
}

/** Identifies a state by the step that led to it. */
interface Base {
  epoch: number;
  sequence: number;
}

/** What is replicated: the agent's newest state and the results that led to it. */
export interface Source {
  newest(): { sequence: number; state: StateBytes };
  /** All remembered results. */
  all(): TaskResult[];
  /** Results of steps below this one are no longer kept. */
  resultsFrom(): number;
  /**
   * The changes and results after a sequence; undefined when some of them are forgotten, or they are too large
   * together.
   */
  after(sequence: number): LaterSteps | undefined;
}

/** The changes and results that lead from one sequence to a later one. */
interface LaterSteps {
  changes: StateChange[];
  results: TaskResult[];
}

const newProgress = (counts: boolean): Progress => ({
  counts,
  acked: -1,
  base: undefined,
  inFlight: undefined,
  heardMs: undefined,
  isFull: false,
});
const ageMsMax = 0xffffffff;

/**
 * The host's side of replication. Each replica has at most one message in flight, and the next one carries everything
 * that has changed meanwhile: a slow replica gets fewer, larger messages and delays nobody.
 */
export class Replication {
  readonly #context: Context;
  readonly #replicaStore: ReplicaStore;
  readonly #agent: string;
  readonly #epoch: number;
  readonly #created: number | undefined;
  readonly #progress = new Map<NodeId, Progress>();
  /** Cached result of `durableSequence`, which is read several times in every step; undefined: to be counted again. */
  #durable: number | undefined;
  #hasEnded = false;
  readonly #source: Source;
  readonly #quorum: Quorum;
  readonly #onProgress: () => void;
  readonly #onDeposed: () => void;

  constructor(init: {
    context: Context;
    replicaStore: ReplicaStore;
    agent: string;
    epoch: number;
    /** Log index of the agent's creation; none for a branch. */
    created?: number | undefined;
    holders: readonly NodeId[];
    source: Source;
    /** A majority when omitted. */
    quorum?: Quorum;
    onProgress: () => void;
    onDeposed: () => void;
  }) {
    this.#context = init.context;
    this.#replicaStore = init.replicaStore;
    this.#agent = init.agent;
    this.#epoch = init.epoch;
    this.#created = init.created;
    this.#source = init.source;
    this.#quorum = init.quorum ?? majorityOf;
    this.#onProgress = init.onProgress;
    this.#onDeposed = init.onDeposed;
    for (const node of init.holders) this.#progress.set(node, newProgress(true));
  }

  /**
   * Sets the step of an earlier epoch from which this epoch continues. A replica that has this step only needs to be
   * told so. A replica with a step on the way to it (`onTheWay`) only needs the changes since.
   */
  beginFrom(base: Base, onTheWay?: (node: NodeId) => Base | undefined): void {
    for (const [node, progress] of this.#progress) progress.base = onTheWay?.(node) ?? base;
  }

  /**
   * Stops replication when its epoch or its instance ends: late answers are ignored, and nothing more is sent. The
   * progress stays, since a deposed instance reports its replicas until the log replaces it.
   */
  end(): void {
    this.#hasEnded = true;
    for (const [node, progress] of this.#progress) this.#leaveWindows(node, progress);
  }

  #leaveWindows(node: NodeId, progress: Progress): void {
    this.#replicaStore.stepWindows.leave(node, progress);
    this.#replicaStore.offerWindows.leave(node, progress);
  }

  /** Copies the state to one more node, which does not count for durability; undefined ends such a copy. */
  prepare(target: NodeId | undefined): void {
    for (const [node, progress] of this.#progress) {
      if (progress.counts || node === target) continue;
      this.#leaveWindows(node, progress);
      this.#progress.delete(node);
    }
    if (target !== undefined && !this.#progress.has(target)) this.#progress.set(target, newProgress(false));
  }

  /** The highest sequence that a node has on disk; -1 when there is none. */
  ackedBy(node: NodeId): number {
    return this.#progress.get(node)?.acked ?? -1;
  }

  /** Whether a node has answered last that it has no capacity for the state. */
  isRefusedBy(node: NodeId): boolean {
    return this.#progress.get(node)?.isFull === true;
  }

  /** The highest sequence that enough replicas have on disk; -1 when there is none yet. */
  durableSequence(): number {
    this.#durable ??= this.#countDurable();
    return this.#durable;
  }

  #countDurable(): number {
    let holders = 0;
    for (const { counts } of this.#progress.values()) if (counts) holders += 1;
    const enough = this.#quorum(holders);
    let durable = -1;
    for (const { counts, acked } of this.#progress.values()) {
      if (counts && acked > durable && this.#countFrom(acked) >= enough) durable = acked;
    }
    return durable;
  }

  /** Number of counted replicas that have a sequence. */
  #countFrom(sequence: number): number {
    let holders = 0;
    for (const { counts, acked } of this.#progress.values()) if (counts && acked >= sequence) holders += 1;
    return holders;
  }

  /** Size of the newest state in bytes. */
  get stateBytes(): number {
    return this.#source.newest().state.length;
  }

  /** The progress of each replica. */
  replicaSteps(): ReplicaStep[] {
    const { nowMs, settings } = this.#context;
    const { sequence } = this.#source.newest();
    const holders = [...this.#progress].filter(([, { counts }]) => counts);
    return holders.map(([node, { acked, inFlight, heardMs, isFull }]) => {
      const isInFlight = inFlight !== undefined && nowMs - inFlight.sinceMs < settings.holderRetryMs;
      const keepsPace = acked >= sequence || (acked >= 0 && isInFlight && inFlight.offered === undefined);
      const ageMs = Math.min(heardMs === undefined ? ageMsMax : nowMs - heardMs, ageMsMax);
      const step = { known: acked >= 0, epoch: this.#epoch, sequence: Math.max(0, acked) };
      return { node, ...step, ageMs, keepsPace, ...(isFull && !keepsPace && { isFull }) };
    });
  }

  /** Sends the missing steps to every replica that has no message in flight. */
  pump(): void {
    const { sequence } = this.#source.newest();
    for (const [node, progress] of this.#progress) {
      if (progress.acked >= sequence) continue;
      const { inFlight } = progress;
      const windows =
        inFlight?.offered === undefined ? this.#replicaStore.stepWindows : this.#replicaStore.offerWindows;
      if (inFlight !== undefined && !windows.isLost(node, inFlight.bytes, inFlight.sentMs)) continue;
      if (!windows.isWaiting(node, progress)) this.#send(node, progress);
    }
  }

  /** Repeats the unanswered step to a node at once. The copy of a large state has retries of its own. */
  repeatTo(node: NodeId): void {
    const progress = this.#progress.get(node);
    if (progress?.inFlight === undefined || progress.inFlight.offered !== undefined) return;
    if (!this.#replicaStore.stepWindows.isWaiting(node, progress)) this.#send(node, progress);
  }

  #send(node: NodeId, progress: Progress): void {
    if (this.#hasEnded) return;
    const { sequence, state } = this.#source.newest();
    const { acked } = progress;
    const base = acked >= 0 ? { epoch: this.#epoch, sequence: acked } : progress.base;
    const step = base === undefined ? undefined : this.#source.after(base.sequence);
    const isLarge = state.length > this.#context.settings.stateChunkBytes;
    const { inFlight, isFull } = progress;
    // A replica without capacity for the offered state may have capacity for the current one.
    if (isFull && inFlight?.offered !== undefined && state.length < inFlight.offered.state.length)
      delete inFlight.offered;
    if (inFlight?.offered !== undefined) return this.#offer(node, progress);
    if (step === undefined && isLarge) return this.#offerLater(node, progress, state.parts.length);
    const { nowMs, self } = this.#context;
    const results = step?.results ?? this.#source.all();
    const bytes = bytesOf(step?.changes ?? state, results);
    // A step that waits for the send window counts as in flight.
    progress.inFlight = { sequence, bytes, sentMs: nowMs, sinceMs: inFlight?.sinceMs ?? nowMs };
    if (!this.#enterWindow(this.#replicaStore.stepWindows, node, progress, bytes)) return;
    const body: MessageOf<'replicate'> = {
      agent: this.#agent,
      epoch: this.#epoch,
      sequence,
      previousEpoch: base?.epoch ?? 0,
      previousSequence: base?.sequence ?? 0,
      full: step === undefined,
      state: step === undefined ? state.bytes() : noBytes,
      changes: step?.changes ?? [],
      results,
      resultsFrom: this.#source.resultsFrom(),
      checksum: state.checksum,
    };
    const isFirst = body.full || body.previousEpoch !== this.#epoch;
    if (isFirst && this.#created !== undefined) body.created = this.#created;
    if (node === self) this.#replicaStore.replicate(body, this.#onLocalAnswer);
    else this.#context.out.sendUrgent(node, { type: 'replicate', body });
  }

  #enterWindow(windows: SendWindows, node: NodeId, progress: Progress, bytes: number): boolean {
    // In a minority, a replica may answer only for branches. They must not wait behind the steps that it ignores.
    if (node === this.#context.self || isBranch(this.#agent)) return true;
    return windows.take(node, progress, bytes, () => {
      if (this.#progress.get(node) === progress) this.#send(node, progress);
    });
  }

  /** Makes the offer to each replica in a later turn, so that many offers at once do not hold up other work. */
  #offerLater(node: NodeId, progress: Progress, parts: number): void {
    // The local replica defers the copy itself.
    if (node === this.#context.self) return this.#offer(node, progress);
    this.#replicaStore.later(`offer of ${this.#agent} to ${node}`, parts, () => {
      if (this.#hasEnded) return;
      const isDue = this.#progress.get(node) === progress && progress.inFlight?.offered === undefined;
      if (isDue && progress.acked < this.#source.newest().sequence) this.#offer(node, progress);
    });
  }

  /** Offers the current state, or repeats an earlier offer with the state as it was then. */
  #offer(node: NodeId, progress: Progress): void {
    const offered = progress.inFlight?.offered ?? this.#newOffer();
    const { offer, state } = offered;
    const { nowMs } = this.#context;
    const { sinceMs = nowMs } = progress.inFlight ?? {};
    const bytes = bytesOfOffer(offer);
    progress.inFlight = { sequence: offer.sequence, bytes, sentMs: nowMs, sinceMs, offered };
    if (!this.#enterWindow(this.#replicaStore.offerWindows, node, progress, bytes)) return;
    const { self, out } = this.#context;
    if (node !== self) out.sendUrgent(node, { type: 'stateOffer', body: offer });
    else this.#replicaStore.offer(self, offer, this.#onLocalAnswer, state);
  }

  #newOffer(): NonNullable<InFlight['offered']> {
    const { sequence, state } = this.#source.newest();
    const { checksum } = state;
    const results = { results: this.#source.all(), resultsFrom: this.#source.resultsFrom() };
    const step = { agent: this.#agent, epoch: this.#epoch, sequence, checksum };
    const offer: MessageOf<'stateOffer'> = { ...step, parts: encodeManifest(state), ...results };
    if (this.#created !== undefined) offer.created = this.#created;
    return { offer, state, copied: 0 };
  }

  /** Answers a replica that requests parts of an offered state; undefined when it was not offered that state. */
  onFetch(from: NodeId, request: MessageOf<'stateFetch'>): MessageOf<'statePieces'> | undefined {
    const progress = this.#progress.get(from);
    const { inFlight } = progress ?? {};
    if (progress === undefined || inFlight?.offered === undefined) return undefined;
    if (!isSameVersion(inFlight.offered.offer, request)) return undefined;
    // A request for no parts is only the receipt for the offer.
    if (request.places.length > 0) {
      progress.isFull = false;
      inFlight.sentMs = this.#context.nowMs;
      progress.heardMs = inFlight.sentMs;
      inFlight.offered.copied = request.copied;
    }
    this.#replicaStore.offerWindows.answered(from, progress);
    return piecesFor(request, inFlight.offered.state, this.#context.settings.stateChunkBytes);
  }

  /** Bytes of the offered state that a node has already. */
  copiedBy(node: NodeId): number {
    return this.#progress.get(node)?.inFlight?.offered?.copied ?? 0;
  }

  /** The local replica accepts after its write, but refuses at once. `pump` must call back into no caller. */
  readonly #onLocalAnswer = (answer: MessageOf<'replicated'>): void => {
    const { self, out } = this.#context;
    if (answer.accepted) this.onReplicated(self, answer);
    else out.complete(() => this.onReplicated(self, answer));
  };

  onReplicated(from: NodeId, answer: MessageOf<'replicated'>): void {
    const progress = this.#progress.get(from);
    if (this.#hasEnded || progress === undefined || answer.epoch !== this.#epoch) return;
    if (!answer.accepted && !answer.needsFull) {
      // A node that is only being prepared cannot say that this epoch is over.
      if (progress.counts) this.#onDeposed();
      return;
    }
    progress.heardMs = this.#context.nowMs;
    progress.isFull = answer.isFull === true;
    // The state is offered again after a while.
    if (progress.isFull) return this.#replicaStore.offerWindows.answered(from, progress);
    this.#durable = undefined;
    const offered = progress.inFlight?.offered?.offer;
    if (offered === undefined && isDuplicate(answer, progress)) return;
    if (answer.accepted) progress.acked = Math.max(progress.acked, answer.sequence);
    else if (offered === undefined) {
      progress.acked = -1;
      progress.base = undefined;
    }
    // An answer about an earlier step does not end the copy of a later one.
    if (offered === undefined || progress.acked >= offered.sequence) progress.inFlight = undefined;
    this.#replicaStore.stepWindows.answered(from, progress);
    if (progress.inFlight === undefined) this.#replicaStore.offerWindows.answered(from, progress);
    this.#onProgress();
    this.pump();
  }
}

/** The size of a message with these changes or this full state, without its small fields. */
function bytesOf(content: readonly StateChange[] | StateBytes, results: readonly TaskResult[]): number {
  let bytes = 0;
  if ('parts' in content) bytes += content.length;
  else for (const { inserted } of content) bytes += inserted.byteLength;
  return bytes + bytesOfResults(results);
}

/**
 * Whether this is a duplicate answer, to a retransmission: the next step, or the full state that the replica asked for,
 * is in flight by now.
 */
function isDuplicate({ accepted, sequence }: MessageOf<'replicated'>, { acked, base, inFlight }: Progress): boolean {
  return accepted ? sequence <= acked : inFlight !== undefined && acked < 0 && base === undefined;
}

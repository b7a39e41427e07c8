import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Write } from '../../kernel/interface/effect.ts';
import { quotaOf } from '../../kernel/model/settings.ts';
import { countsInWindow, retryMsOf } from '../../kernel/wire/flow-control.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { decodeManifest, partsIn, type StateBytes, type StatePart } from './state-bytes.ts';
import { bytesOfOffer, type FetchWindow, isSameVersion, StateCopy, type StateVersion } from './state-copy.ts';
import type { ResultsAhead, StoredResults, StoredState, Sweep } from './stored-state.ts';

type Offer = MessageOf<'stateOffer'>;

/** Most parts that are processed between two ticks, over several states. A single state may have more. */
const tickPartsMax = 512;

/** An agent's state and results as they are on disk. */
interface Stored {
  stored: StoredState;
  results: StoredResults;
}

interface Incoming extends Stored {
  offer: Offer;
  copy: StateCopy;
  /**
   * Called when everything is on disk except the record that makes the step the replica's. `ahead`: the results, if
   * they were written to a new table.
   */
  done: (state: StateBytes, ahead: ResultsAhead | undefined) => void;
  isWriting: boolean;
  /** Set once all parts are here: the state, and the index up to which its parts are on disk. */
  whole?: { state: StateBytes; staged: number };
  /** Set once all parts are on disk: the results, if they need a new table. */
  ahead?: ResultsAhead | undefined;
}

interface Callbacks extends Pick<Incoming, 'done'> {
  /** Called when a queued offer can be admitted. */
  repeat: () => void;
}

/**
 * Transfers of large states to this node's replicas. Parts are staged on disk under fresh numbers as they arrive, and
 * become the replica's state only with the final write, which references them. Until then the replica has its old
 * state. A restart deletes unreferenced parts.
 */
export class IncomingCopies {
  readonly #context: Context;
  readonly #window: FetchWindow;
  readonly #sweep: Sweep;
  readonly #incomingCopies = new Map<string, Incoming>();
  readonly #queue: CopyQueue;
  /** Work that waits for a later turn, by key, and when it was queued. The key of an offer is its agent; other work has epoch 0. */
  readonly #later = new Map<string, { run: () => void; parts: number; sinceMs: number; epoch: number }>();
  /** Parts that such work has processed since the last tick. */
  #partsDone = 0;
  #tickedMs = 0;
  /** When the last copy was completed, which is a pass over its parts, too. */
  #copiedMs: number | undefined;
  /** When a finished copy freed capacity that has not been offered to the queue yet. */
  #freedMs = Number.POSITIVE_INFINITY;

  /** Total size of the states that are stored here. */
  readonly #heldBytes: () => number;
  /** Whether the log says that a node is not alive. */
  readonly #isLost: (node: NodeId) => boolean;
  /** Agents whose state was refused for lack of capacity. */
  readonly #refusedAsFull = new Set<string>();

  constructor(
    context: Context,
    window: FetchWindow,
    sweep: Sweep,
    heldBytes: () => number,
    isLost: (node: NodeId) => boolean,
  ) {
    this.#context = context;
    this.#window = window;
    this.#sweep = sweep;
    this.#queue = new CopyQueue(context, this.#incomingCopies);
    this.#heldBytes = heldBytes;
    this.#isLost = isLost;
  }

  /**
   * Queues work on that many parts for a later turn, once for each key: going through a large state takes long compared
   * with other work. Small states share a turn.
   */
  later(key: string, parts: number, run: () => void, epoch = 0): void {
    this.#later.set(key, { run, parts, sinceMs: this.#context.nowMs, epoch });
  }

  /**
   * Handles an offer by calling `begin` in a later turn. The repetition of a queued offer takes no turn: hundreds of them
   * would delay every new offer, and would expire in the queue while they wait for their own turns.
   */
  onOffer(from: NodeId, offer: Offer, begin: () => void): void {
    this.#sendReceipt(from, offer);
    if (!this.#queue.renew(offer, begin)) this.later(offer.agent, partsIn(offer.parts), begin, offer.epoch);
  }

  /**
   * An empty `stateFetch` is the receipt for an offer: it opens the host's send window without waiting for this node's
   * turn. A retransmitted offer for a copy in progress gets none, which keeps such retransmissions slow.
   */
  #sendReceipt(from: NodeId, offer: Offer): void {
    const { agent, epoch, sequence, checksum } = offer;
    const { self, settings, out } = this.#context;
    if (from === self || !countsInWindow(bytesOfOffer(offer), settings)) return;
    if (this.#incomingCopies.has(agent) || this.#refusedAsFull.has(agent)) return;
    out.sendUrgent(from, { type: 'stateFetch', body: { agent, epoch, sequence, checksum, places: [], copied: 0 } });
  }

  /**
   * Begins a copy, or continues it, with the parts that are here already, whichever step they came for. `local`: the
   * whole state is in this node's memory, but not on disk.
   */
  begin(
    from: NodeId,
    offer: Offer,
    { stored, results }: Stored,
    { done, repeat }: Callbacks,
    local?: StateBytes,
  ): void {
    const { agent } = offer;
    const before = this.#incomingCopies.get(agent);
    const isSame = before !== undefined && isSameVersion(before.offer, offer);
    // A node cannot fetch from itself. A new leader may offer itself the checkpoint that it was fetching from the old one.
    if (isSame && (local === undefined || before.copy.isComplete)) {
      before.done = done;
      before.copy.addSource(from);
      // Only a repeated offer proves a mismatch: a restarted host answers from its replica, which may be split differently.
      before.copy.reportMismatch();
      this.#advance(before);
      return;
    }
    if (before !== undefined && !isSame && !isLater(offer, before.offer)) return;
    const manifest = decodeManifest(offer.parts, offer.checksum);
    if (manifest === undefined) return;
    before?.copy.end();
    this.#remove(agent);
    // Of equal parts the one on disk is preferred.
    const known = [stored.state.parts, stored.stagedParts(), local?.parts ?? []];
    const init = { context: this.#context, window: this.#window, manifest, known, sources: [from] };
    const copy = new StateCopy({ ...init, version: offer });
    const retryMs = retryMsOf(bytesOfOffer(offer), this.#context.settings);
    const waiting = { version: offer, bytes: copy.bytes, parts: partsIn(offer.parts), retryMs, repeat };
    const mayBegin =
      !this.#isFull(agent, copy.bytes, stored.state.length) && this.#queue.admit(waiting, before !== undefined);
    if (!mayBegin) return this.#deleteStale(agent, stored.unstage());
    const kept = new Set(stored.stagedParts().length === 0 ? [] : copy.here());
    this.#deleteStale(
      agent,
      stored.unstage((part) => kept.has(part)),
    );
    const incoming = { offer, copy, stored, results, done, isWriting: false };
    this.#incomingCopies.set(agent, incoming);
    this.#advance(incoming);
  }

  /** Total size of all states on their way here. */
  get bytes(): number {
    let bytes = 0;
    for (const { copy } of this.#incomingCopies.values()) bytes += copy.bytes;
    return bytes;
  }

  /** Whether the last offer of an agent's state was refused for lack of capacity. */
  isRefusedAsFull(agent: string): boolean {
    return this.#refusedAsFull.has(agent);
  }

  /** True if storing the state would exceed `heldBytesMax`. The host offers it again later. */
  #isFull(agent: string, bytes: number, instead: number): boolean {
    const held = this.#heldBytes() + this.bytes + bytes - instead;
    const heldBytesMax = quotaOf(this.#context.settings, 'heldBytesMax');
    if (held <= heldBytesMax) {
      this.#refusedAsFull.delete(agent);
      return false;
    }
    this.#queue.remove(agent);
    if (!this.#refusedAsFull.has(agent)) {
      this.#refusedAsFull.add(agent);
      const text = `${this.#context.profile.name} has no room for the state of ${agent}: with it ${held} bytes would be kept, at most ${heldBytesMax} are`;
      reportLocally(this.#context, 'holderFull', text, { agent, bytes });
    }
    return true;
  }

  /** Deletes records from disk. */
  #deleteStale(agent: string, stale: Iterable<string>): void {
    const writes = this.#sweep.begin(agent, stale);
    if (writes.length > 0) this.#context.out.persist(writes);
  }

  #remove(agent: string): void {
    const { ahead } = this.#incomingCopies.get(agent) ?? {};
    this.#incomingCopies.delete(agent);
    if (ahead !== undefined) this.#deleteStale(agent, ahead.keys());
  }

  onPieces(from: NodeId, pieces: MessageOf<'statePieces'>): void {
    const incoming = this.#incomingCopies.get(pieces.agent);
    if (incoming === undefined || !isSameVersion(incoming.offer, pieces)) return;
    const { copy, stored } = incoming;
    if (pieces.gone) {
      if (copy.sources.includes(from) && !copy.dropSource(from)) this.#abort(incoming);
      return;
    }
    const taken = copy.take(from, pieces);
    if (taken.length === 0) return;
    const staged = (): void => {
      copy.onStored(taken);
      if (this.#incomingCopies.get(pieces.agent) === incoming) this.#advance(incoming);
    };
    this.#context.out.persist(stored.stage(taken), staged, true);
  }

  #advance(incoming: Incoming): void {
    const { copy, stored, offer, done } = incoming;
    if (!copy.isComplete) return copy.pump();
    if (incoming.isWriting) return;
    incoming.whole ??= { state: copy.state(), staged: 0 };
    let rest = this.#nextPartsOf(incoming.whole, stored);
    if (rest.length === 0) {
      // Steps that were stored meanwhile may have removed some of the parts from disk.
      incoming.whole.staged = 0;
      rest = this.#nextPartsOf(incoming.whole, stored);
    }
    const writes = rest.length > 0 ? stored.stage(rest) : this.#nextResultsOf(incoming);
    // Stale records are deleted at the rate at which new ones are written, so that they do not pile up.
    if (writes.length > 0) writes.push(...this.#sweep.tick());
    else {
      this.#incomingCopies.delete(offer.agent);
      this.#copiedMs = this.#context.nowMs;
      this.#onCapacityFreed();
      done(incoming.whole.state, incoming.ahead);
      return;
    }
    incoming.isWriting = true;
    const written = (): void => {
      incoming.isWriting = false;
      if (this.#incomingCopies.get(offer.agent) === incoming) this.#advance(incoming);
    };
    this.#context.out.persist(writes, written, true);
  }

  #nextResultsOf(incoming: Incoming): Write[] {
    const { resultsChunk } = this.#context.settings;
    incoming.ahead ??= incoming.results.ahead(incoming.offer.results, resultsChunk);
    return incoming.ahead?.next(resultsChunk) ?? [];
  }

  /** The next parts that are not on disk, as many as one write takes. Each call continues where the last one ended. */
  #nextPartsOf(whole: NonNullable<Incoming['whole']>, stored: StoredState): StatePart[] {
    const rest = new Set<StatePart>();
    const { parts } = whole.state;
    let bytes = 0;
    for (; whole.staged < parts.length && bytes < this.#context.settings.stateChunkBytes; whole.staged++) {
      const part = parts[whole.staged];
      if (part === undefined || stored.isOnDisk(part) || rest.has(part)) continue;
      rest.add(part);
      bytes += part.bytes.byteLength;
    }
    return [...rest];
  }

  /**
   * Stops the copy and drops the offers from epochs below `below`, whose hosts are fenced. An offer may arrive before the
   * seal of its own epoch, and stays. Parts that are here stay for the next copy, which usually comes soon.
   */
  stop(agent: string, below: number): void {
    const isFenced = (offer: { epoch: number } | undefined): boolean => offer !== undefined && offer.epoch < below;
    if (isFenced(this.#later.get(agent))) this.#later.delete(agent);
    if (isFenced(this.#queue.versionOf(agent))) this.#queue.remove(agent);
    const incoming = this.#incomingCopies.get(agent);
    if (isFenced(incoming?.offer)) incoming?.copy.end();
  }

  isInProgress(agent: string): boolean {
    return this.#incomingCopies.has(agent) || this.#later.has(agent) || this.#queue.has(agent);
  }

  /** Forgets the copy of a deleted agent. The caller deletes all of the agent's records. */
  forget(agent: string): void {
    this.stop(agent, Number.POSITIVE_INFINITY);
    this.#remove(agent);
    this.#refusedAsFull.delete(agent);
    this.#onCapacityFreed();
  }

  /** Gives up a copy. A newer offer of its agent keeps waiting for its turn. */
  #abort(incoming: Incoming): void {
    const { agent } = incoming.offer;
    incoming.copy.end();
    this.#remove(agent);
    this.#deleteStale(agent, incoming.stored.unstage());
    this.#onCapacityFreed();
  }

  #onCapacityFreed(): void {
    if (this.#queue.size > 0) this.#freedMs = Math.min(this.#freedMs, this.#context.nowMs);
  }

  /**
   * When `runLater` may have work: in the next turn or, if the parts of this tick are used up, with the next tick, for
   * which a quiet node would not wake up.
   */
  get laterMs(): number {
    if (this.#partsDone >= tickPartsMax) return this.#tickedMs + this.#context.settings.tickMs;
    const sinceMs = this.#later.values().next().value?.sinceMs ?? Number.POSITIVE_INFINITY;
    return Math.min(sinceMs, this.#freedMs) + 1;
  }

  /** Queued offers that fit run first. Behind many new offers they would leave free capacity unused. */
  runLater(): void {
    this.#freedMs = Number.POSITIVE_INFINITY;
    const due = [...this.#later].filter(([, { sinceMs }]) => sinceMs < this.#context.nowMs);
    const offers = this.#queue.due().map((work) => [undefined, work] as const);
    for (const [key, { run, parts }] of [...offers, ...due]) {
      const isFirst = this.#partsDone === 0;
      this.#partsDone += parts;
      if (!isFirst && this.#partsDone > tickPartsMax) return;
      if (key !== undefined) this.#later.delete(key);
      run();
    }
  }

  /**
   * Whether the copy from a dead node keeps another one waiting. Otherwise its parts stay for the agent's next copy. A
   * silent node that lives does not count: two slow ones would evict each other's copies forever.
   */
  #wastesCapacity({ copy }: Incoming): boolean {
    const isCapacityWanted = this.#queue.size + this.#refusedAsFull.size > 0;
    return isCapacityWanted && copy.isStalled && copy.sources.every(this.#isLost);
  }

  tick(): void {
    const { nowMs, settings } = this.#context;
    this.#partsDone = 0;
    this.#tickedMs = nowMs;
    if (this.#copiedMs !== nowMs) this.runLater();
    for (const incoming of [...this.#incomingCopies.values()]) {
      // A copy that is being written waits for the disk, and is not idle. A timeout here would end every retry, too.
      if (incoming.isWriting) continue;
      if (nowMs - incoming.copy.heardMs >= settings.copyIdleMs || this.#wastesCapacity(incoming)) this.#abort(incoming);
      else if (!incoming.copy.isComplete) incoming.copy.tick();
    }
  }
}

const isLater = (a: Offer, b: Offer): boolean => a.epoch > b.epoch || (a.epoch === b.epoch && a.sequence > b.sequence);

/** An offer that waits for capacity. */
interface WaitingOffer {
  version: StateVersion;
  bytes: number;
  parts: number;
  /** The time after which its host repeats the offer. */
  retryMs: number;
  /** Handles the offer as if it arrived again. */
  repeat: () => void;
}

interface QueuedOffer extends WaitingOffer {
  offeredMs: number;
  /** The agents whose copies overtook this offer while it was the oldest blocked one. */
  passedBy: readonly string[];
}

/** An offer that fits now, and the oldest blocked offer that it overtakes. */
interface Fitting {
  offer: QueuedOffer;
  passes: QueuedOffer | undefined;
}

/** The copies that are in progress, by agent. */
type Copies = ReadonlyMap<string, { copy: { bytes: number } }>;

/**
 * An offer whose retransmission is this many retry intervals overdue is not admitted until it arrives: its host may be
 * dead.
 */
const lateRetries = 2;

/**
 * Admission control for transfers of large states, with one queued offer per agent. Free capacity goes to the oldest
 * offers that fit. Otherwise a busy agent would monopolize it, since it offers its next state as soon as the last one
 * is stored.
 *
 * Younger offers may overtake the oldest one that does not fit, because the capacity that it needs may belong to a
 * stalled copy. Together they must leave enough for its state, so it waits only for the copies that were in progress
 * when it arrived.
 */
class CopyQueue {
  readonly #context: Context;
  readonly #copies: Copies;
  readonly #waiting = new Map<string, QueuedOffer>();

  constructor(context: Context, copies: Copies) {
    this.#context = context;
    this.#copies = copies;
  }

  /**
   * Whether a copy may begin beside those that are in progress and the older offers that are due. If not, its offer is
   * queued. `continues`: the copy replaces one of the same agent, whose capacity and parts it takes over.
   */
  admit(offer: WaitingOffer, continues: boolean): boolean {
    const { agent } = offer.version;
    const { passedBy = [] } = this.#waiting.get(agent) ?? {};
    // An agent that is queued already keeps its place.
    this.#waiting.set(agent, { ...offer, offeredMs: this.#context.nowMs, passedBy });
    if (!this.#fits(offer.bytes, this.#bytesOf(this.#copies.keys()))) return false;
    if (!continues) {
      const fitting = this.#fitting().find(({ offer }) => offer.version.agent === agent);
      if (fitting === undefined) return false;
      const { passes } = fitting;
      if (passes !== undefined) passes.passedBy = [...passes.passedBy.filter((one) => this.#copies.has(one)), agent];
    }
    this.#waiting.delete(agent);
    return true;
  }

  /** Keeps a queued offer fresh when its host repeats it. Returns false if that offer is not queued. */
  renew(version: StateVersion, repeat: () => void): boolean {
    const queued = this.#waiting.get(version.agent);
    if (queued === undefined || !isSameVersion(queued.version, version)) return false;
    queued.offeredMs = this.#context.nowMs;
    queued.repeat = repeat;
    return true;
  }

  get size(): number {
    return this.#waiting.size;
  }

  has(agent: string): boolean {
    return this.#waiting.has(agent);
  }

  versionOf(agent: string): StateVersion | undefined {
    return this.#waiting.get(agent)?.version;
  }

  remove(agent: string): void {
    this.#waiting.delete(agent);
  }

  /** Returns a job for each queued offer that fits now. `run` begins its copy; `parts` is the size of its state. */
  due(): { run: () => void; parts: number }[] {
    if (this.#waiting.size === 0) return [];
    const { copyIdleMs } = this.#context.settings;
    for (const [agent, offer] of this.#waiting) if (this.#staleMs(offer) >= copyIdleMs) this.#waiting.delete(agent);
    return [...this.#fitting()].map(({ offer }) => ({
      parts: offer.parts,
      run: () => {
        offer.repeat();
        // The offer may have been answered without a copy.
        const { agent } = offer.version;
        if (this.#waiting.get(agent) === offer) this.#waiting.delete(agent);
      },
    }));
  }

  /** The fresh offers that fit beside the copies in progress and each other, the oldest first. */
  *#fitting(): Generator<Fitting> {
    let taken = this.#bytesOf(this.#copies.keys());
    let blocked: QueuedOffer | undefined;
    /** The size of the blocked offer's state, and of the copies that pass it. */
    let reserved = 0;
    for (const offer of this.#waiting.values()) {
      if (this.#staleMs(offer) >= 0) continue;
      if (this.#fits(offer.bytes, Math.max(taken, reserved))) {
        yield { offer, passes: blocked };
        taken += offer.bytes;
        reserved += offer.bytes;
      } else if (blocked === undefined) {
        blocked = offer;
        reserved = offer.bytes + this.#bytesOf(offer.passedBy);
      }
    }
  }

  /** Total size of the copies of these agents that are in progress. */
  #bytesOf(agents: Iterable<string>): number {
    let bytes = 0;
    for (const agent of agents) bytes += this.#copies.get(agent)?.copy.bytes ?? 0;
    return bytes;
  }

  /** The time for which an offer has been stale; negative while it is fresh. */
  #staleMs({ offeredMs, retryMs }: QueuedOffer): number {
    const { nowMs, settings } = this.#context;
    return nowMs - offeredMs - retryMs - lateRetries * settings.holderRetryMs;
  }

  #fits(bytes: number, taken: number): boolean {
    return taken === 0 || taken + bytes <= this.#context.settings.copyingBytesMax;
  }
}

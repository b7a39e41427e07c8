import type { SnapshotTransfer } from './snapshot.ts';
import { Throughput } from './throughput.ts';

/** An append request that has not been answered. */
export interface Flight {
  round: number;
  sentMs: number;
  previousIndex: number;
  /** Index of the last entry in the request; `previousIndex` when it has no entries. */
  lastIndex: number;
  /** Size of the data of the entries. */
  bytes: number;
  /** When the request was sent, the follower had confirmed that the entry at `previousIndex` was on its disk. */
  isVerified: boolean;
}

/** A follower's replication progress as a leader reports it. */
export interface ProgressView {
  /** The follower has the leader's log up to this index on disk. */
  readonly matchIndex: number;
  /**
   * `probe`: the leader searches for the last index at which the logs match; `replicate`: it streams entries;
   * `snapshot`: it sends a snapshot, because it has compacted the entries that the follower needs next.
   */
  readonly state: 'probe' | 'replicate' | 'snapshot';
  /** Time at which the newest answered request was sent; -Infinity when none was answered yet. */
  readonly lastAckMs: number;
}

/** The progress that several learners of one relay have in common. */
export interface SharedProgress {
  matchIndex: number;
  lastAckMs: number;
}

/** Limits of unanswered messages to one follower. */
export interface FlightLimits {
  messagesInFlightMax: number;
  bytesInFlightMax: number;
  heartbeatsInFlightMax: number;
}

/** A leader's view of one follower's log, and the requests in flight to the follower. */
export class Progress implements ProgressView {
  #matchIndex = 0;
  #lastAckMs: number;
  #shared: SharedProgress | undefined;
  state: ProgressView['state'] = 'probe';
  nextIndex: number;
  /** Number of the newest request that the follower answered. */
  ackedRound = 0;
  /** When the last lease that the follower granted ends, by this node's clock. */
  leaseUntilMs = Number.NEGATIVE_INFINITY;
  /** Time in the follower's last reply, by the follower's own clock; 0 when unknown. */
  reportedMs = 0;
  /** Time at which the follower's connection last closed. */
  lostMs = Number.NEGATIVE_INFINITY;
  /** The relay that sends the log to this follower; the leader sends nothing to it meanwhile. */
  relay: string | undefined;
  /** The last relay that was healthy and still did not reach this follower. */
  failedRelay: string | undefined;
  /** The snapshot transfer, in the state `snapshot`. */
  transfer: SnapshotTransfer | undefined;
  /** The highest commit index sent to the follower. */
  sentCommitIndex = 0;
  readonly throughput = new Throughput();
  #flights: Flight[] = [];
  readonly #limits: FlightLimits;

  constructor(nextIndex: number, lastAckMs: number, limits: FlightLimits) {
    this.nextIndex = nextIndex;
    this.#lastAckMs = lastAckMs;
    this.#limits = limits;
  }

  get matchIndex(): number {
    return this.#shared === undefined ? this.#matchIndex : Math.max(this.#matchIndex, this.#shared.matchIndex);
  }

  get lastAckMs(): number {
    return this.#shared === undefined ? this.#lastAckMs : Math.max(this.#lastAckMs, this.#shared.lastAckMs);
  }

  /** Makes the progress follow a shared record, or ends that. What is known so far stays. */
  share(shared: SharedProgress | undefined): void {
    this.#matchIndex = this.matchIndex;
    this.#lastAckMs = this.lastAckMs;
    this.#shared = shared;
  }

  /** Whether a request that is not a heartbeat may be sent: one at a time while probing, several while streaming. */
  get maySend(): boolean {
    if (this.state !== 'replicate') return this.#flights.length === 0;
    let messages = 0;
    let bytes = 0;
    for (const flight of this.#flights) {
      if (!carries(flight)) continue;
      messages += 1;
      bytes += flight.bytes;
    }
    return messages < this.#limits.messagesInFlightMax && bytes < this.#limits.bytesInFlightMax;
  }

  /** Size of the unanswered entries, or of the unanswered chunks during a snapshot transfer. */
  get bytesInFlight(): number {
    return this.transfer?.bytesInFlight ?? this.#flights.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  get hasAnsweredAll(): boolean {
    return this.state === 'replicate' && this.#flights.length === 0;
  }

  /** Whether a request with entries that was sent after this time is not answered yet. */
  awaitsAnswerSince(sinceMs: number): boolean {
    return this.#flights.some((flight) => carries(flight) && flight.sentMs > sinceMs);
  }

  /**
   * Whether another heartbeat may be sent for a read. Half of the heartbeats in flight are reserved for regular ones,
   * so that the replies of a slow follower still match a known request.
   */
  get maySendForRead(): boolean {
    return this.#heartbeats() < this.#limits.heartbeatsInFlightMax / 2;
  }

  /** Whether the follower answered a request sent within the last `ms`, and its connection has not closed since. */
  answeredWithin(ms: number, nowMs: number): boolean {
    return nowMs - this.lastAckMs < ms && this.lastAckMs >= this.lostMs;
  }

  /** Records a request. While streaming, its entries count as received until the follower says otherwise. */
  sent(flight: Flight): void {
    if (!carries(flight)) this.#freeCapacityForHeartbeat();
    this.#flights.push(flight);
    if (this.state === 'replicate') this.nextIndex = Math.max(this.nextIndex, flight.lastIndex + 1);
  }

  /**
   * Records the reply to a request. Replies come in order, so earlier requests are no longer expected to be answered
   * and are forgotten. Returns the request and the earlier ones, or `undefined` when the request is not known any more
   * (a duplicate reply, or a request from before a probe).
   */
  answered(round: number): { flight: Flight; earlier: Flight[] } | undefined {
    const place = this.#flights.findIndex((flight) => flight.round === round);
    if (place < 0) return undefined;
    const earlier = place === 0 ? [] : this.#flights.splice(0, place);
    const flight = this.#flights.shift();
    if (flight === undefined) return undefined;
    this.acked(round, flight.sentMs);
    return { flight, earlier };
  }

  /** Records that the follower answered the request `round`, sent at `sentMs`. */
  acked(round: number, sentMs: number): void {
    this.ackedRound = Math.max(this.ackedRound, round);
    this.#lastAckMs = Math.max(this.#lastAckMs, sentMs);
  }

  /**
   * Records that the follower's disk matches up to an index. This holds for the whole term, however old the reply is,
   * unless the disk is replaced.
   */
  matched(index: number): void {
    this.#matchIndex = Math.max(this.#matchIndex, index);
    this.nextIndex = Math.max(this.nextIndex, this.matchIndex + 1);
  }

  /** Starts to stream entries, since the logs match up to `matchIndex`. */
  replicate(): void {
    this.state = 'replicate';
    this.transfer = undefined;
    this.nextIndex = this.matchIndex + 1;
    this.#flights = [];
  }

  /** Returns to probing, one request at a time, after a request was lost or did not match. */
  probeFrom(nextIndex: number): void {
    this.state = 'probe';
    this.transfer = undefined;
    this.nextIndex = Math.max(nextIndex, this.matchIndex + 1);
    this.sentCommitIndex = 0;
    this.#flights = [];
  }

  /**
   * Starts from nothing: the follower's disk lost entries that it had confirmed, such as when an older copy was
   * restored.
   */
  forget(nextIndex: number): void {
    this.#matchIndex = 0;
    this.probeFrom(nextIndex);
  }

  /** Lets the leader send the log itself again, from the last known match on. */
  serveDirectly(): void {
    this.relay = undefined;
    this.share(undefined);
    this.probeFrom(this.matchIndex + 1);
  }

  /** Starts a snapshot transfer: the follower needs entries that the log no longer holds. */
  bring(transfer: SnapshotTransfer): void {
    this.state = 'snapshot';
    this.transfer = transfer;
    this.sentCommitIndex = 0;
    this.#flights = [];
  }

  #heartbeats(): number {
    return this.#flights.reduce((sum, flight) => sum + (carries(flight) ? 0 : 1), 0);
  }

  #freeCapacityForHeartbeat(): void {
    if (this.#heartbeats() < this.#limits.heartbeatsInFlightMax) return;
    const oldest = this.#flights.findIndex((flight) => !carries(flight));
    this.#flights.splice(oldest, 1);
  }
}

/** Whether a request carries entries. */
export function carries(flight: Flight): boolean {
  return flight.lastIndex > flight.previousIndex;
}

import { Throughput } from '../../../consensus/throughput.ts';
import { textHash } from '../../lib/text.ts';
import type { Context } from '../interface/context.ts';
import { limits } from '../model/settings.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';

/** The largest window, as a multiple of the smallest. */
export const windowGrowthMax = 16;
/** The limit of `Pull.offsets`. */
const offsetsMax = 256;
/** No sender has capacity for more messages of the default size. */
const transfersOfSenderMax = 16_384;

/**
 * Limits the memory of the messages that are being assembled. Each lane admits in order, so none starves, and a message of
 * middle size does not wait for the largest ones.
 */
interface Lane {
  bytes: number;
  readonly bytesMax: number;
  readonly waiting: Set<Incoming>;
}

interface Incoming {
  readonly sender: Sender;
  readonly id: number;
  readonly claim: number;
  readonly subject: string;
  readonly size: number;
  readonly lane: Lane;
  /** Undefined until the lane admits the message. */
  buffer: Uint8Array | undefined;
  missingBytes: number;
  /** The first fragment that was never pulled. */
  nextOffset: number;
  /** When each fragment in flight was pulled, by its offset. These hold the credit. */
  readonly pulledMs: Map<number, number>;
  /** The offsets of the fragments that have to be pulled again. */
  readonly lost: Set<number>;
  heardMs: number;
}

interface Sender {
  readonly node: NodeId;
  readonly byId: Map<number, Incoming>;
  readonly bySubject: Map<string, Incoming>;
  /** The admitted transfers with a fragment to pull. One goes to the end after each, so they take turns. */
  readonly hungry: Set<Incoming>;
  readonly throughput: Throughput;
  inFlightBytes: number;
  /** When its last fragment came, and when that was pulled. */
  heardMs: number;
  answeredPullMs: number;
  /** Timeouts since its last fragment. */
  timeouts: number;
}

/**
 * The receiver's half of `Transfers`: one window of credit for all large messages to this node. The window grows with
 * the throughput, so the queue of a slow connection stays short. A sender gets at most half of it, and the one with the
 * least in flight goes first, so a slow or dead sender does not stall the others.
 */
export class ReceiveWindow {
  readonly #context: Context;
  readonly #senders = new Map<NodeId, Sender>();
  readonly #lanes: readonly [middle: Lane, large: Lane];
  readonly #throughput = new Throughput();
  #inFlightBytes = 0;
  /** Begins at a hash of this process's id: an earlier process may have assembled the same message. */
  #lastClaim: number;

  constructor(context: Context) {
    const { assemblingBytesMax } = context.settings;
    const lane = (share: number): Lane => ({ bytes: 0, bytesMax: share * assemblingBytesMax, waiting: new Set() });
    this.#context = context;
    this.#lanes = [lane(1 / 4), lane(3 / 4)];
    this.#lastClaim = textHash(context.start) * 2 ** 20;
  }

  get isEmpty(): boolean {
    return this.#senders.size === 0;
  }

  movedMs(node: NodeId, subject: string): number {
    const incoming = this.#senders.get(node)?.bySubject.get(subject);
    return incoming === undefined ? Number.NEGATIVE_INFINITY : Math.max(incoming.heardMs, incoming.sender.heardMs);
  }

  onTransfer(from: NodeId, { id, subject, bytes: size }: MessageOf<'transfer'>): void {
    const { nowMs } = this.#context;
    const sender = this.#senders.getOrInsertComputed(from, newSender);
    const known = sender.byId.get(id);
    if (known !== undefined) {
      known.heardMs = nowMs;
      return this.#sendPull(known, []);
    }
    if (size === 0 || size > limits.messageBytesMax || sender.byId.size >= transfersOfSenderMax) return;
    const [middle, large] = this.#lanes;
    const incoming: Incoming = {
      sender,
      id,
      claim: ++this.#lastClaim,
      subject,
      size,
      lane: size <= middle.bytesMax / 8 ? middle : large,
      buffer: undefined,
      missingBytes: size,
      nextOffset: 0,
      pulledMs: new Map(),
      lost: new Set(),
      heardMs: nowMs,
    };
    sender.byId.set(id, incoming);
    sender.bySubject.set(subject, incoming);
    incoming.lane.waiting.add(incoming);
  }

  /** Returns the encoded message if this fragment completes it. */
  onFragment(from: NodeId, { id, claim, offset, data }: MessageOf<'fragment'>): Uint8Array | undefined {
    const { nowMs } = this.#context;
    const incoming = this.#senders.get(from)?.byId.get(id);
    if (incoming?.claim !== claim) return undefined;
    if (data.length === 0) return void this.#end(incoming);
    const { sender, buffer, pulledMs, lost } = incoming;
    if (data.length !== this.#bytesAt(incoming, offset) || !(pulledMs.has(offset) || lost.has(offset)))
      return undefined;
    sender.answeredPullMs = Math.max(sender.answeredPullMs, pulledMs.get(offset) ?? Number.NEGATIVE_INFINITY);
    sender.heardMs = incoming.heardMs = nowMs;
    sender.timeouts = 0;
    sender.throughput.confirmed(data.length, nowMs, this.#queueMsMax);
    this.#throughput.confirmed(data.length, nowMs, this.#queueMsMax);
    if (!lost.delete(offset)) this.#returnCredit(incoming, offset);
    buffer?.set(data, offset);
    incoming.missingBytes -= data.length;
    if (incoming.missingBytes > 0) return undefined;
    this.#end(incoming);
    this.#sendPull(incoming, [], true);
    return buffer;
  }

  #bytesAt({ size }: Incoming, offset: number): number {
    return Math.min(this.#context.settings.fragmentBytes, size - offset);
  }

  #returnCredit(incoming: Incoming, offset: number): void {
    const bytes = this.#bytesAt(incoming, offset);
    incoming.pulledMs.delete(offset);
    incoming.sender.inFlightBytes -= bytes;
    this.#inFlightBytes -= bytes;
  }

  #end(incoming: Incoming): void {
    const { sender, lane, subject } = incoming;
    for (const offset of incoming.pulledMs.keys()) this.#returnCredit(incoming, offset);
    if (!lane.waiting.delete(incoming)) lane.bytes -= incoming.size;
    sender.byId.delete(incoming.id);
    sender.hungry.delete(incoming);
    if (sender.bySubject.get(subject) === incoming) sender.bySubject.delete(subject);
  }

  #sendPull({ sender, id, claim }: Incoming, offsets: number[], isDone = false): void {
    const { settings, out } = this.#context;
    const body = { id, claim, offsets, fragmentBytes: settings.fragmentBytes, ...(isDone && { isDone }) };
    out.sendUrgent(sender.node, { type: 'pull', body });
  }

  /** Time for which a fragment may be queued on a connection: well below the retransmission timeout of a step. */
  get #queueMsMax(): number {
    return this.#context.settings.holderRetryMs / 3;
  }

  /** The given share of the window at that throughput, in bytes. */
  #sizeAt(throughput: Throughput, share: number): number {
    const { nowMs, settings } = this.#context;
    const bytesMin = share * settings.windowBytesMin;
    return Math.min(bytesMin + throughput.bytesAt(nowMs, this.#queueMsMax), windowGrowthMax * bytesMin);
  }

  /** Spends the free credit. Called once in a turn, so that a transfer gets one pull for all its fragments. */
  pull(): void {
    if (this.isEmpty) return;
    for (const lane of this.#lanes) this.#admit(lane);
    const pulls = new Map<Incoming, number[]>();
    const windowBytes = this.#sizeAt(this.#throughput, 1);
    while (this.#inFlightBytes < windowBytes) {
      const [incoming] = this.#nextSender()?.hungry ?? [];
      if (incoming === undefined) break;
      const offset = this.#takeOffset(incoming);
      if (offset !== undefined) pulls.getOrInsert(incoming, []).push(offset);
    }
    for (const [incoming, offsets] of pulls)
      for (let at = 0; at < offsets.length; at += offsetsMax)
        this.#sendPull(incoming, offsets.slice(at, at + offsetsMax));
  }

  #admit(lane: Lane): void {
    for (const incoming of lane.waiting) {
      if (lane.bytes > 0 && lane.bytes + incoming.size > lane.bytesMax) return;
      lane.waiting.delete(incoming);
      lane.bytes += incoming.size;
      incoming.buffer = new Uint8Array(incoming.size);
      incoming.sender.hungry.add(incoming);
    }
  }

  #nextSender(): Sender | undefined {
    let next: Sender | undefined;
    for (const sender of this.#senders.values()) {
      const { hungry, inFlightBytes, timeouts, throughput } = sender;
      if (hungry.size === 0 || inFlightBytes >= (next?.inFlightBytes ?? Number.POSITIVE_INFINITY)) continue;
      // After a timeout a sender gets one fragment at a time, until one arrives.
      if (inFlightBytes < (timeouts > 0 ? 1 : this.#sizeAt(throughput, 1 / 2))) next = sender;
    }
    // Senders with as much in flight take turns.
    if (next !== undefined && this.#senders.delete(next.node)) this.#senders.set(next.node, next);
    return next;
  }

  /** Undefined if all fragments are here or in flight. */
  #takeOffset(incoming: Incoming): number | undefined {
    const { sender, lost, pulledMs, size } = incoming;
    const [offset = incoming.nextOffset] = lost;
    sender.hungry.delete(incoming);
    if (offset >= size) return undefined;
    const bytes = this.#bytesAt(incoming, offset);
    if (!lost.delete(offset)) incoming.nextOffset += bytes;
    pulledMs.set(offset, this.#context.nowMs);
    sender.inFlightBytes += bytes;
    this.#inFlightBytes += bytes;
    sender.hungry.add(incoming);
    return offset;
  }

  onDisconnected(node: NodeId): void {
    for (const incoming of this.#senders.get(node)?.byId.values() ?? []) this.#end(incoming);
    this.#senders.delete(node);
  }

  tick(): void {
    const { nowMs, settings } = this.#context;
    for (const sender of this.#senders.values()) {
      for (const incoming of sender.byId.values())
        if (nowMs - incoming.heardMs >= settings.copyIdleMs) this.#end(incoming);
      this.#findLosses(sender);
      if (sender.byId.size === 0 && nowMs - sender.heardMs >= settings.holderRetryMs) this.#senders.delete(sender.node);
    }
  }

  /** While fragments arrive, one that was pulled after them is taken to be queued, not lost. */
  #findLosses(sender: Sender): void {
    const { nowMs, settings } = this.#context;
    const timeoutMs = settings.holderRetryMs * 2 ** Math.min(sender.timeouts, 2);
    const isSilent = nowMs - sender.heardMs >= timeoutMs;
    const inFlightBytes = sender.inFlightBytes;
    for (const incoming of sender.byId.values()) {
      for (const [offset, pulledMs] of incoming.pulledMs) {
        if (nowMs - pulledMs < timeoutMs || !(isSilent || pulledMs < sender.answeredPullMs)) continue;
        this.#returnCredit(incoming, offset);
        incoming.lost.add(offset);
        sender.hungry.add(incoming);
      }
    }
    if (isSilent && sender.inFlightBytes < inFlightBytes) sender.timeouts += 1;
  }
}

const newSender = (node: NodeId): Sender => ({
  node,
  byId: new Map(),
  bySubject: new Map(),
  hungry: new Set(),
  throughput: new Throughput(),
  inFlightBytes: 0,
  heardMs: Number.NEGATIVE_INFINITY,
  answeredPullMs: Number.NEGATIVE_INFINITY,
  timeouts: 0,
});

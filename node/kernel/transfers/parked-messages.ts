import { FairQuota } from '../../lib/fair-quota.ts';
import { noBytes, textHash } from '../../lib/text.ts';
import { encode } from '../interface/codec.ts';
import type { Context } from '../interface/context.ts';
import type { EffectOf } from '../interface/effect.ts';
import { limits } from '../model/settings.ts';
import { retryMsOf } from '../wire/flow-control.ts';
import type { Message, MessageOf, NodeId } from '../wire/message.ts';

type Send = EffectOf<'send'>;

interface Parked {
  id: number;
  subject: string;
  bytes: Uint8Array;
  /** Has the urgency of the message, so a repetition cannot overtake the writes that the message promises. */
  announcement: Send;
  announcedMs: number;
  /** When the receiver last showed that it wants the message; at first, when that was parked. */
  heardMs: number;
  /** Nobody waits for the message after this time. */
  expiresMs: number;
  /** Of the first pull. No other claim gets a fragment, so the message is assembled at most once. */
  claim: number | undefined;
}

/** What this node has for one receiver. All maps are by subject, from the oldest. */
interface Receiver {
  parked: Map<string, Parked>;
  /** The messages that found no capacity, and are made again when there is some. */
  deferred: Map<string, { bytes: number; make: () => void }>;
  /** The capacity that is set aside for a deferred message while it is being made. */
  reserved: Map<string, { bytes: number; untilMs: number }>;
  /** When recent transfers ended. Their answers are due from then on. */
  endedMs: Map<string, number>;
}

/** The sender's half of `Transfers`: keeps large messages until their receivers have pulled them. */
export class ParkedMessages {
  readonly #context: Context;
  readonly #quota: FairQuota;
  readonly #receivers = new Map<NodeId, Receiver>();
  readonly #byId = new Map<number, Parked>();
  /** Begins at a hash of this process's id, since a pull for an earlier process may still arrive. */
  #lastId: number;

  constructor(context: Context) {
    this.#context = context;
    this.#quota = new FairQuota(context.settings.parkedBytesMax / 2, context.settings.parkedBytesMax);
    this.#lastId = textHash(context.start) * 2 ** 20;
  }

  get isEmpty(): boolean {
    return this.#receivers.size === 0;
  }

  #receiver(node: NodeId): Receiver {
    return this.#receivers.getOrInsertComputed(node, () => ({
      parked: new Map(),
      deferred: new Map(),
      reserved: new Map(),
      endedMs: new Map(),
    }));
  }

  /** Whether a message with this subject is parked, or waits for capacity. */
  has(node: NodeId, subject: string): boolean {
    const receiver = this.#receivers.get(node);
    return receiver !== undefined && (receiver.parked.has(subject) || receiver.deferred.has(subject));
  }

  movedMs(node: NodeId, subject: string): number {
    const receiver = this.#receivers.get(node);
    return receiver?.parked.get(subject)?.heardMs ?? receiver?.endedMs.get(subject) ?? Number.NEGATIVE_INFINITY;
  }

  /**
   * Returns the announcement that takes the place of the message. There is none for a repetition of a parked message,
   * and none without capacity: then the message is lost, and its sender repeats it.
   */
  park(send: Send, subject: string, cargoBytes: number): Send | undefined {
    const { to, cluster, message } = send;
    const { nowMs } = this.#context;
    const receiver = this.#receiver(to);
    const isReserved = this.#unreserve(to, subject);
    if (receiver.parked.has(subject) || !(isReserved || this.#quota.hasCapacity(to, cargoBytes))) return undefined;
    const bytes = encode(cluster, message, undefined, Number.POSITIVE_INFINITY);
    const id = ++this.#lastId;
    const announcement: Send = { ...send, message: { type: 'transfer', body: { id, subject, bytes: bytes.length } } };
    const expiresMs = message.type === 'taskAsk' ? nowMs + message.body.ttlMs : Number.POSITIVE_INFINITY;
    const parked = {
      id,
      subject,
      bytes,
      announcement,
      announcedMs: nowMs,
      heardMs: nowMs,
      expiresMs,
      claim: undefined,
    };
    receiver.parked.set(subject, parked);
    this.#byId.set(id, parked);
    this.#quota.add(to, bytes.length);
    return { ...announcement, announces: message };
  }

  /** Returns false if the message can be sent now. Otherwise `make` is called when it is its turn. */
  defer(node: NodeId, subject: string, bytes: number, make: () => void): boolean {
    const { parked, deferred, reserved } = this.#receiver(node);
    if (parked.has(subject) || reserved.has(subject)) return false;
    if (deferred.size === 0 && this.#quota.hasCapacity(node, bytes)) return false;
    if (deferred.size < limits.forwardsPendingMax) deferred.set(subject, { bytes, make });
    return true;
  }

  #unreserve(node: NodeId, subject: string): boolean {
    const { reserved } = this.#receiver(node);
    this.#quota.add(node, -(reserved.get(subject)?.bytes ?? 0));
    return reserved.delete(subject);
  }

  #makeDeferred(node: NodeId, { deferred, reserved }: Receiver): void {
    const { nowMs, settings, out } = this.#context;
    for (const [subject, { bytes, make }] of deferred) {
      if (!this.#quota.hasCapacity(node, bytes)) return;
      deferred.delete(subject);
      reserved.set(subject, { bytes, untilMs: nowMs + 2 * settings.holderRetryMs });
      this.#quota.add(node, bytes);
      out.complete(make);
    }
  }

  onPull(from: NodeId, { id, claim, offsets, fragmentBytes, isDone }: MessageOf<'pull'>): void {
    const { nowMs, out } = this.#context;
    const fragment = (offset: number, data: Uint8Array): Message => ({
      type: 'fragment',
      body: { id, claim, offset, data },
    });
    const known = this.#byId.get(id);
    const parked = known?.announcement.to === from ? known : undefined;
    // Another claim means that the receiver has forgotten the transfer, perhaps after it had the whole message.
    if (parked === undefined || isDone === true || (parked.claim ??= claim) !== claim) {
      if (parked !== undefined) this.#end(parked);
      if (isDone !== true) out.sendUrgent(from, fragment(0, noBytes));
      return;
    }
    parked.heardMs = nowMs;
    if (fragmentBytes > limits.fragmentBytesMax) return;
    for (const offset of offsets)
      out.sendUrgent(from, fragment(offset, parked.bytes.subarray(offset, offset + fragmentBytes)));
  }

  #end({ id, subject, bytes, announcement: { to } }: Parked): void {
    const receiver = this.#receiver(to);
    this.#byId.delete(id);
    this.#quota.add(to, -bytes.length);
    receiver.parked.delete(subject);
    receiver.endedMs.delete(subject);
    receiver.endedMs.set(subject, this.#context.nowMs);
    this.#makeDeferred(to, receiver);
  }

  /** A repetition makes up for a loss, and keeps a transfer alive that waits for its turn. */
  #announce(parked: Parked): void {
    parked.announcedMs = this.#context.nowMs;
    this.#context.out.push(parked.announcement);
  }

  /** Announcements to a node without a connection were dropped. */
  onConnected(node: NodeId): void {
    for (const parked of this.#receivers.get(node)?.parked.values() ?? []) this.#announce(parked);
  }

  /** The messages are lost with their connection, as frames are. */
  onDisconnected(node: NodeId): void {
    for (const { id } of this.#receivers.get(node)?.parked.values() ?? []) this.#byId.delete(id);
    this.#quota.add(node, -this.#quota.of(node));
    this.#receivers.delete(node);
  }

  tick(): void {
    const { nowMs, settings } = this.#context;
    const answeredWithinMs = retryMsOf(Number.POSITIVE_INFINITY, settings);
    for (const [node, receiver] of this.#receivers) {
      const { parked, deferred, reserved, endedMs } = receiver;
      for (const one of parked.values()) {
        if (nowMs >= Math.min(one.expiresMs, one.heardMs + settings.copyIdleMs)) {
          this.#end(one);
          endedMs.delete(one.subject);
        } else if (nowMs - Math.max(one.heardMs, one.announcedMs) >= settings.holderRetryMs / 2) this.#announce(one);
      }
      for (const [subject, { untilMs }] of reserved) if (nowMs >= untilMs) this.#unreserve(node, subject);
      for (const [subject, atMs] of endedMs) {
        if (nowMs - atMs < answeredWithinMs) break;
        endedMs.delete(subject);
      }
      this.#makeDeferred(node, receiver);
      if (parked.size + deferred.size + reserved.size + endedMs.size === 0) this.#receivers.delete(node);
    }
  }
}

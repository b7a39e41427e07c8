import { Throughput } from '../../../consensus/throughput.ts';
import type { NodeId } from './message.ts';

/** Queued bytes of a connection from which on some messages overtake the others. */
export const backlogBytesMin = 256 * 1024;

/**
 * What happens to a frame behind a backlog: `normal` waits in order, `passing` overtakes the backlog, and `expendable`
 * is dropped if many of its kind are queued. See `precedenceOf`.
 */
export type Precedence = 'normal' | 'passing' | 'expendable';

const framesMax = 8_192;
const bytesMax = 16 * 1024 * 1024;
/** Factor on both limits for frames that pass the backlog. */
const passingReserve = 1.125;
/** A passing frame up to this size, such as a heartbeat, lets no further frame of the backlog go first. */
const smallBytesMax = 1024;
/** Limit of the expendable frames together: they delay others by less than a second at 10 Mbit/s. */
const expendableBytesMax = 1024 * 1024;
const expendableFramesMax = framesMax / 2;

/**
 * The send queue of one connection. Frames stay in order, except that `passing` frames overtake a backlog. They keep
 * their own order and get about half of the bandwidth, so a long transfer of the log cannot starve other traffic.
 */
export class SendQueue<Frame extends { byteLength: number }> {
  readonly #backlogBytesMin: number;
  #frames: Frame[] = [];
  #bytes = 0;
  /** Index of the first frame that may be overtaken. */
  #passingEnd = 0;
  /** Bytes that have overtaken the frame at `#passingEnd`. */
  #passedBytes = 0;
  readonly #expendableFrames = new Set<Frame>();
  #expendableBytes = 0;

  constructor(passedFromBytes = backlogBytesMin) {
    this.#backlogBytesMin = passedFromBytes;
  }

  get isEmpty(): boolean {
    return this.#frames.length === 0;
  }

  /** Returns false if the queue is full and the frame is dropped. */
  add(frame: Frame, precedence: Precedence): boolean {
    const passes = precedence === 'passing';
    const factor = passes ? passingReserve : 1;
    if (this.#frames.length >= factor * framesMax || this.#bytes + frame.byteLength > factor * bytesMax) return false;
    if (precedence === 'expendable') {
      if (this.#expendableBytes >= expendableBytesMax || this.#expendableFrames.size >= expendableFramesMax)
        return false;
      this.#expendableFrames.add(frame);
      this.#expendableBytes += frame.byteLength;
    }
    if (passes && this.#bytes >= this.#backlogBytesMin) this.#pass(frame);
    else if (passes) this.#passingEnd = this.#frames.push(frame);
    else this.#frames.push(frame);
    if (this.#passingEnd === this.#frames.length) this.#passedBytes = 0;
    this.#bytes += frame.byteLength;
    return true;
  }

  #pass(frame: Frame): void {
    for (let next = this.#frames[this.#passingEnd]; next !== undefined; next = this.#frames[++this.#passingEnd]) {
      if (frame.byteLength <= smallBytesMax || next.byteLength > this.#passedBytes) break;
      this.#passedBytes -= next.byteLength;
    }
    this.#frames.splice(this.#passingEnd++, 0, frame);
    this.#passedBytes += frame.byteLength;
  }

  /** Removes as many frames as fit into `capacityBytes`, but at least one. `sizeOf`: a frame's size on the wire. */
  take(capacityBytes: number, sizeOf: (frame: Frame) => number): Frame[] {
    let bytes = 0;
    let count = 0;
    for (const frame of this.#frames) {
      bytes += sizeOf(frame);
      if (count > 0 && bytes > capacityBytes) break;
      count += 1;
      this.#bytes -= frame.byteLength;
      if (this.#expendableBytes > 0 && this.#expendableFrames.delete(frame)) this.#expendableBytes -= frame.byteLength;
    }
    const leaving = this.#frames.slice(0, count);
    this.#frames = this.#frames.slice(count);
    if (count > this.#passingEnd) this.#passedBytes = 0;
    this.#passingEnd = Math.max(0, this.#passingEnd - count);
    return leaving;
  }
}

/** Messages up to this fraction of the smallest window bypass it: even hundreds of them do not congest a connection. */
const smallShare = 1 / 64;
/** The largest window, as a multiple of the smallest. */
const growthMax = 64;

/** Bytes that even a slow and shared connection is expected to carry in one retry interval. */
const bytesPerRetry = 128 * 1024;
/** The longest wait for an answer, in retry intervals. */
const retriesMax = 8;

/** The time after which a message of this size without an answer is sent again, ms. */
export const retryMsOf = (bytes: number, { holderRetryMs }: WindowContext['settings']): number =>
  holderRetryMs * Math.min(retriesMax, Math.max(1, bytes / bytesPerRetry));

/** Whether a message of this size is large enough to count in a window. */
export const countsInWindow = (bytes: number, { stepWindowBytes }: WindowContext['settings']): boolean =>
  bytes > smallShare * stepWindowBytes;

/** What the windows read of their node. The values may change while it runs. */
export interface WindowContext {
  readonly nowMs: number;
  readonly settings: { stepWindowBytes: number; holderRetryMs: number };
}

interface Window {
  bytes: number;
  throughput: Throughput;
  /** The unanswered message of each sender. */
  sent: Map<object, { bytes: number; atMs: number }>;
  /** The senders that found the window full, in FIFO order, each with its send callback. */
  waiting: Map<object, () => void>;
}

/**
 * Flow control: limits the unacknowledged bytes in flight to each node, across many senders (the steps of all agents,
 * or the commands of all clients). Heartbeats share the connection, and behind a burst and its retransmissions they
 * would arrive so late that a healthy cluster lost its leader. So a window grows only with the throughput that the node
 * confirms.
 */
export class SendWindows {
  readonly #context: WindowContext;
  readonly #lostAfterMs: (bytes: number) => number;
  readonly #windows = new Map<NodeId, Window>();
  /** When the connection to a node began or ended, for as long as earlier messages may be awaited. */
  readonly #connectionChangesMs = new Map<NodeId, number>();
  /** The sender whose turn it is. */
  #served: object | undefined;

  /** `lostAfterMs`: the time after which a message without an answer no longer counts against the window. */
  constructor(context: WindowContext, lostAfterMs = (bytes: number) => retryMsOf(bytes, context.settings)) {
    this.#context = context;
    this.#lostAfterMs = lostAfterMs;
  }

  /**
   * Whether a message may be sent now. If not, `send` is called when the window opens. A sender has one message at a
   * time.
   */
  take(node: NodeId, sender: object, bytes: number, send: () => void): boolean {
    const { nowMs, settings } = this.#context;
    this.leave(node, sender);
    if (!countsInWindow(bytes, settings)) return true;
    let window = this.#windows.get(node);
    if (window === undefined) {
      window = { bytes: 0, throughput: new Throughput(), sent: new Map(), waiting: new Map() };
      this.#windows.set(node, window);
    }
    // A retransmission has just freed its own bytes, and must not jump the queue.
    if (window.bytes >= this.sizeOf(node) || (window.waiting.size > 0 && sender !== this.#served)) {
      window.waiting.set(sender, send);
      return false;
    }
    window.sent.set(sender, { bytes, atMs: nowMs });
    window.bytes += bytes;
    return true;
  }

  isWaiting(node: NodeId, sender: object): boolean {
    return this.#windows.get(node)?.waiting.has(sender) === true;
  }

  /** Whether a message without an answer counts as lost. A large one has more time, unless its connection is gone. */
  isLost(node: NodeId, bytes: number, sentMs: number): boolean {
    const isCut = sentMs <= (this.#connectionChangesMs.get(node) ?? Number.NEGATIVE_INFINITY);
    return this.#context.nowMs - sentMs >= this.#lostAfterMs(isCut ? 0 : bytes);
  }

  onConnectionChanged(node: NodeId): void {
    this.#connectionChangesMs.set(node, this.#context.nowMs);
  }

  /** Removes a sender's message from the window, or the sender from the queue. */
  leave(node: NodeId, sender: object): void {
    const window = this.#windows.get(node);
    if (window === undefined) return;
    window.bytes -= window.sent.get(sender)?.bytes ?? 0;
    window.sent.delete(sender);
    window.waiting.delete(sender);
  }

  /** The node has answered a sender. Queued senders go before that sender's next message. */
  answered(node: NodeId, sender: object): void {
    const window = this.#windows.get(node);
    window?.throughput.confirmed(window.sent.get(sender)?.bytes ?? 0, this.#context.nowMs, this.#queueMsMax);
    this.leave(node, sender);
    this.#serve(node);
  }

  /** Time for which a message may be queued on the connection: well below the retransmission timeout of a step. */
  get #queueMsMax(): number {
    return this.#context.settings.holderRetryMs / 3;
  }

  /** The current size of a node's window, in bytes. */
  sizeOf(node: NodeId): number {
    const { nowMs, settings } = this.#context;
    const grownBytes = this.#windows.get(node)?.throughput.bytesAt(nowMs, this.#queueMsMax) ?? 0;
    return Math.min(settings.stepWindowBytes + grownBytes, growthMax * settings.stepWindowBytes);
  }

  /** Lets queued senders send, in order, while the window is open. */
  #serve(node: NodeId): void {
    const window = this.#windows.get(node);
    if (window === undefined) return;
    for (const [sender, send] of window.waiting) {
      if (window.bytes >= this.sizeOf(node)) return;
      window.waiting.delete(sender);
      this.#served = sender;
      send();
      this.#served = undefined;
    }
  }

  tick(): void {
    const { nowMs } = this.#context;
    const longestMs = this.#lostAfterMs(Number.POSITIVE_INFINITY);
    for (const [node, atMs] of this.#connectionChangesMs) {
      if (nowMs - atMs >= longestMs) this.#connectionChangesMs.delete(node);
    }
    for (const [node, { sent, waiting, throughput }] of this.#windows) {
      for (const [sender, { bytes, atMs }] of sent) if (this.isLost(node, bytes, atMs)) this.leave(node, sender);
      this.#serve(node);
      if (sent.size + waiting.size + throughput.bytesAt(nowMs, this.#queueMsMax) === 0) this.#windows.delete(node);
    }
  }
}

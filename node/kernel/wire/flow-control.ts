import { Throughput } from '../../../consensus/throughput.ts';
import type { NodeId } from './message.ts';

/** Queued bytes of a connection from which on some messages overtake the others. */
export const backlogBytesMin = 256 * 1024;

/**
 * How a frame fares behind a backlog: it waits in order, it passes the backlog, or it is dropped if many of its kind wait.
 * `precedenceOf` gives that of a message.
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
 * The frames that wait for one connection. They stay in order, except that some pass a backlog. These do
 * not pass each other, and they take about half of the line: a long transfer of the log must not stop everything else.
 */
export class SendQueue<Frame extends { byteLength: number }> {
  readonly #backlogBytesMin: number;
  #frames: Frame[] = [];
  #bytes = 0;
  /** The place from which on frames may be passed. */
  #passingEnd = 0;
  /** Bytes that have passed the frame at that place. */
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
    const room = passes ? passingReserve : 1;
    if (this.#frames.length >= room * framesMax || this.#bytes + frame.byteLength > room * bytesMax) return false;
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

  /** Removes as many frames as fit into `roomBytes`, but at least one. `sizeOf`: the room that a frame takes. */
  take(roomBytes: number, sizeOf: (frame: Frame) => number): Frame[] {
    let bytes = 0;
    let count = 0;
    for (const frame of this.#frames) {
      bytes += sizeOf(frame);
      if (count > 0 && bytes > roomBytes) break;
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

/** Messages up to this part of the smallest window are sent at once: hundreds of them together are no burden for a line. */
const smallShare = 1 / 64;
/** The largest window, as a multiple of the smallest. */
const growthMax = 64;

/** Bytes that even a slow and shared line is expected to carry in one retry interval. */
const bytesPerRetry = 128 * 1024;
/** The longest wait for an answer, in retry intervals. */
const retriesMax = 8;

/** The time after which a message of this size without an answer is sent again, ms. */
export const retryMsOf = (bytes: number, { holderRetryMs }: WindowContext['settings']): number =>
  holderRetryMs * Math.min(retriesMax, Math.max(1, bytes / bytesPerRetry));

/** Whether a message of this size is large enough to count in a window. */
export const takesRoom = (bytes: number, { stepWindowBytes }: WindowContext['settings']): boolean =>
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
  /** The senders that found no room, the one that has waited longest first, each with the function that sends. */
  waiting: Map<object, () => void>;
}

/**
 * Limits the bytes of unanswered messages to each node, for many senders together: the steps of all agents, or the commands
 * of all clients. Heartbeats share the connection with them. Behind a burst and its repetitions they would come too late,
 * and a healthy cluster would lose its leader. So a window grows only with what the node confirms.
 */
export class SendWindows {
  readonly #context: WindowContext;
  readonly #lostAfterMs: (bytes: number) => number;
  readonly #windows = new Map<NodeId, Window>();
  /** When the connection to a node began or ended, for as long as earlier messages may be awaited. */
  readonly #connectionChangesMs = new Map<NodeId, number>();
  /** The sender whose turn it is. */
  #served: object | undefined;

  /** `lostAfterMs`: the time after which a message without an answer takes no room any more. */
  constructor(context: WindowContext, lostAfterMs = (bytes: number) => retryMsOf(bytes, context.settings)) {
    this.#context = context;
    this.#lostAfterMs = lostAfterMs;
  }

  /** Whether a message may be sent now. If not, `send` is called when there is room. A sender has one message at a time. */
  take(node: NodeId, sender: object, bytes: number, send: () => void): boolean {
    const { nowMs, settings } = this.#context;
    this.leave(node, sender);
    if (!takesRoom(bytes, settings)) return true;
    let window = this.#windows.get(node);
    if (window === undefined) {
      window = { bytes: 0, throughput: new Throughput(), sent: new Map(), waiting: new Map() };
      this.#windows.set(node, window);
    }
    // A repetition has just freed its own room, and must not take it back.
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

  /** The node has answered a sender. Others have waited longer than that one's next message, so they get the room. */
  answered(node: NodeId, sender: object): void {
    const window = this.#windows.get(node);
    window?.throughput.confirmed(window.sent.get(sender)?.bytes ?? 0, this.#context.nowMs, this.#queueMsMax);
    this.leave(node, sender);
    this.#serve(node);
  }

  /** Time for which a message may wait on the line: well below the time after which a step is repeated. */
  get #queueMsMax(): number {
    return this.#context.settings.holderRetryMs / 3;
  }

  /** The present size of a node's window, in bytes. */
  sizeOf(node: NodeId): number {
    const { nowMs, settings } = this.#context;
    const grownBytes = this.#windows.get(node)?.throughput.bytesAt(nowMs, this.#queueMsMax) ?? 0;
    return Math.min(settings.stepWindowBytes + grownBytes, growthMax * settings.stepWindowBytes);
  }

  /** Gives free room to the waiting senders in their order. */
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

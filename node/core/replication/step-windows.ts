import { Throughput } from '../../../consensus/throughput.ts';
import type { Context } from '../interface/context.ts';
import type { NodeId } from '../wire/message.ts';

/** Steps up to this part of the smallest window are sent at once: hundreds of them together are no burden for a line. */
const smallShare = 1 / 64;
/** The largest window, as a multiple of the smallest. */
const growthMax = 64;

interface Window {
  bytes: number;
  throughput: Throughput;
  /** The unanswered step of each sender. */
  sent: Map<object, { bytes: number; atMs: number }>;
  /** The senders that found no room, the one that has waited longest first, each with the function that sends. */
  waiting: Map<object, () => void>;
}

/**
 * Limits the bytes of unanswered steps that this node has sent to each holder, for all its agents together. Heartbeats
 * share the connection with the steps. Behind a burst of steps and their repetitions they would come too late, and a
 * healthy cluster would lose its leader. So a window grows only with what the holder confirms.
 */
export class StepWindows {
  readonly #context: Context;
  readonly #windows = new Map<NodeId, Window>();
  /** The sender whose turn it is. */
  #served: object | undefined;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether a step may be sent now. If not, `send` is called when there is room. A sender has one step at a time. */
  take(node: NodeId, sender: object, bytes: number, send: () => void): boolean {
    const { nowMs, settings } = this.#context;
    this.leave(node, sender);
    if (bytes <= smallShare * settings.stepWindowBytes) return true;
    let window = this.#windows.get(node);
    if (window === undefined) {
      window = { bytes: 0, throughput: new Throughput(), sent: new Map(), waiting: new Map() };
      this.#windows.set(node, window);
    }
    // A repetition has just freed its own room, and must not take it back.
    if (this.#isFull(window) || (window.waiting.size > 0 && sender !== this.#served)) {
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

  /** Removes a sender's step from the window, or the sender from the queue. */
  leave(node: NodeId, sender: object): void {
    const window = this.#windows.get(node);
    if (window === undefined) return;
    window.bytes -= window.sent.get(sender)?.bytes ?? 0;
    window.sent.delete(sender);
    window.waiting.delete(sender);
  }

  /** The holder has answered a sender. Other agents have waited longer than that one's next step, so they get the room. */
  answered(node: NodeId, sender: object): void {
    const window = this.#windows.get(node);
    window?.throughput.confirmed(window.sent.get(sender)?.bytes ?? 0, this.#context.nowMs, this.#queueMsMax);
    this.leave(node, sender);
    this.#serve(node);
  }

  /** Time for which a step may wait on the line: well below the time after which it is repeated. */
  get #queueMsMax(): number {
    return this.#context.settings.holderRetryMs / 3;
  }

  #isFull({ bytes, throughput }: Window): boolean {
    const { nowMs, settings } = this.#context;
    const grownBytes = settings.stepWindowBytes + throughput.bytesAt(nowMs, this.#queueMsMax);
    return bytes >= Math.min(grownBytes, growthMax * settings.stepWindowBytes);
  }

  /** Gives free room to the waiting senders in their order. */
  #serve(node: NodeId): void {
    const window = this.#windows.get(node);
    if (window === undefined) return;
    for (const [sender, send] of window.waiting) {
      if (this.#isFull(window)) return;
      window.waiting.delete(sender);
      this.#served = sender;
      send();
      this.#served = undefined;
    }
  }

  /** A step without an answer counts as lost after the retry time. */
  tick(): void {
    const { nowMs, settings } = this.#context;
    for (const [node, { sent, waiting, throughput }] of this.#windows) {
      for (const [sender, { atMs }] of sent) if (nowMs - atMs >= settings.holderRetryMs) this.leave(node, sender);
      this.#serve(node);
      if (sent.size + waiting.size + throughput.bytesAt(nowMs, this.#queueMsMax) === 0) this.#windows.delete(node);
    }
  }
}

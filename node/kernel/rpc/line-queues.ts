import type { NodeId } from '../wire/message.ts';

/** Size from which on a request or an answer may hold up others on a slow line. */
const largeBytesMin = 8 * 1024;

/**
 * Tells a queued request from a lost one. While a node still answers large requests that were sent earlier, a later one is
 * probably waiting behind them, and its repetition would only lengthen the queue. TCP restarts its timer for the same reason.
 */
export class LineQueues {
  /** For each node, the last large request that it has answered. */
  readonly #answers = new Map<NodeId, { sentMs: number; answeredMs: number }>();

  /** `bytes`: the size of the request and its answer. */
  answered(node: NodeId, bytes: number, sentMs: number, nowMs: number): void {
    if (bytes >= largeBytesMin) this.#answers.set(node, { sentMs, answeredMs: nowMs });
  }

  /** The time for which a request was probably queued. It does not count as a wait for the answer. */
  queuedMs(node: NodeId | undefined, sentMs: number): number {
    const last = node === undefined ? undefined : this.#answers.get(node);
    return last !== undefined && last.sentMs <= sentMs ? Math.max(0, last.answeredMs - sentMs) : 0;
  }

  onDisconnected(node: NodeId): void {
    this.#answers.delete(node);
  }
}

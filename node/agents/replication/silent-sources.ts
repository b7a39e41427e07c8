import type { NodeId } from '../../kernel/wire/message.ts';

/** A dead node never answers, so its entry stays. Beyond this limit the oldest entry is evicted. */
const nodesMax = 256;

/**
 * The nodes that have left a request for parts without an answer, or whose connection has ended. All copies together ask
 * such a node for one part at a time: a full request of each would keep the fetch window from the recoveries that a dead
 * node has caused.
 */
export class SilentSources {
  readonly #nodes = new Map<NodeId, { sinceMs: number; probedMs?: number }>();

  add(node: NodeId, nowMs: number): void {
    if (this.#nodes.has(node)) return;
    this.#nodes.set(node, { sinceMs: nowMs });
    const [oldest = node] = this.#nodes.keys();
    if (this.#nodes.size > nodesMax) this.#nodes.delete(oldest);
  }

  heard(node: NodeId): void {
    this.#nodes.delete(node);
  }

  /** When the node was found silent; undefined if it is not. */
  sinceMs(node: NodeId): number | undefined {
    return this.#nodes.get(node)?.sinceMs;
  }

  mayProbe(node: NodeId, nowMs: number, everyMs: number): boolean {
    return nowMs - (this.#nodes.get(node)?.probedMs ?? Number.NEGATIVE_INFINITY) >= everyMs;
  }

  probed(node: NodeId, nowMs: number): void {
    const entry = this.#nodes.get(node);
    if (entry !== undefined) entry.probedMs = nowMs;
  }
}

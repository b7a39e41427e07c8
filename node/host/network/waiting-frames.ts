import type { NodeId } from '../../kernel/wire/message.ts';

const framesMax = 256;
const bytesMax = 8 * 1024 * 1024;

/**
 * Frames that wait until a connection to their receiver is open. More than `framesMax` for one receiver, or `bytesMax` for
 * all, are dropped, as any frame may be lost. Times are measured with `performance.now()`.
 */
export class WaitingFrames {
  readonly #framesByNode = new Map<NodeId, { sinceMs: number; frames: Uint8Array[] }>();
  #bytes = 0;

  add(node: NodeId, frame: Uint8Array, nowMs: number): void {
    const waiting = this.#framesByNode.get(node) ?? { sinceMs: nowMs, frames: [] };
    if (waiting.frames.length >= framesMax || this.#bytes + frame.byteLength > bytesMax) return;
    // The frame may share a larger buffer with others, which it would keep alive.
    waiting.frames.push(frame.slice());
    this.#bytes += frame.byteLength;
    this.#framesByNode.set(node, waiting);
  }

  /** Takes the frames for a node, in their order. */
  take(node: NodeId): Uint8Array[] {
    const frames = this.#framesByNode.get(node)?.frames ?? [];
    this.#framesByNode.delete(node);
    for (const { byteLength } of frames) this.#bytes -= byteLength;
    return frames;
  }

  /** Drops the frames for nodes that have had some waiting since before that time. */
  expire(sinceMs: number): void {
    for (const [node, waiting] of this.#framesByNode) if (waiting.sinceMs < sinceMs) this.take(node);
  }
}

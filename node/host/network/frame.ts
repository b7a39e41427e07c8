import type { NodeId } from '../../kernel/wire/message.ts';
import { briefBytes } from '../../kernel/wire/pools.ts';
import { FrameScanner } from '../../lib/framing.ts';

/** The header of a frame announces more bytes than are allowed. None of the frame's body was kept. */
export class FrameTooLarge extends Error {
  override readonly name = 'FrameTooLarge';
}

const noBody: Uint8Array = new Uint8Array(0);

/**
 * Collects the bodies of frames without a tag. `onFrame` has to copy what it keeps, because small bodies share a buffer
 * (`briefBytes`). A chunk may be overwritten after `push`, which throws `FrameTooLarge` before such a body is read.
 */
export class FrameReader extends FrameScanner {
  readonly #frameBytesMax: number;
  readonly #onFrame: (body: Uint8Array) => void;
  #body = noBody;

  constructor(frameBytesMax: number, onFrame: (body: Uint8Array) => void) {
    super(0);
    this.#frameBytesMax = frameBytesMax;
    this.#onFrame = onFrame;
  }

  protected onHeader(length: number): void {
    if (length > this.#frameBytesMax) {
      throw new FrameTooLarge(`a frame of ${length} bytes was announced, at most ${this.#frameBytesMax} are taken`);
    }
    this.#body = briefBytes(length);
  }

  protected onPart(part: Uint8Array, offset: number, isLast: boolean): void {
    const body = this.#body;
    body.set(part, offset);
    if (!isLast) return;
    this.#body = noBody;
    this.#onFrame(body);
  }
}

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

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

// A frame is a tag, the length of its body in four bytes, and the body. Numbers are big-endian. Each protocol has its own
// size of the tag: none between nodes and to worker processes, one byte on the link of a site, four in Docker's streams.

const lengthBytes = 4;

/** Size of a frame without a tag on the stream. */
export const framedBytes = ({ byteLength }: Uint8Array): number => lengthBytes + byteLength;

/** Encodes a frame for each body, all with the same tag. */
export function encodeFrames(bodies: readonly Uint8Array[], tag: readonly number[] = []): Uint8Array {
  const frames = Buffer.allocUnsafe(bodies.reduce((sum, body) => sum + tag.length + framedBytes(body), 0));
  let at = 0;
  for (const body of bodies) {
    for (const byte of tag) frames[at++] = byte;
    frames.set(body, frames.writeUInt32BE(body.byteLength, at));
    at += framedBytes(body);
  }
  return frames;
}

/** Finds the frames in a stream whose chunks may begin and end anywhere. The scanner buffers no body. */
export abstract class FrameScanner {
  readonly #tagBytes: number;
  /** How many bytes of the current frame's header have been read. */
  #headerHas = 0;
  #tag = 0;
  #length = 0;
  #bodyHas = 0;

  constructor(tagBytes: number) {
    this.#tagBytes = tagBytes;
  }

  /** Gets the header of a frame. If it throws, the rest of the stream is unreadable. */
  protected abstract onHeader(length: number, tag: number): void;

  /** Gets the part of the body that begins at `offset`. An empty body is one empty part. */
  protected abstract onPart(part: Uint8Array, offset: number, isLast: boolean): void;

  push(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.byteLength;) at = this.scan(chunk, at);
  }

  /** Reads a chunk from an offset, but not beyond the end of the current frame. Returns the offset of the rest. */
  scan(chunk: Uint8Array, from: number): number {
    const headerBytes = this.#tagBytes + lengthBytes;
    let at = from;
    while (this.#headerHas < headerBytes) {
      if (at === chunk.byteLength) return at;
      const byte = chunk[at++] as number;
      if (this.#headerHas++ < this.#tagBytes) this.#tag = this.#tag * 256 + byte;
      else this.#length = this.#length * 256 + byte;
      if (this.#headerHas === headerBytes) this.onHeader(this.#length, this.#tag);
    }
    const offset = this.#bodyHas;
    const part = chunk.subarray(at, at + this.#length - offset);
    this.#bodyHas += part.byteLength;
    const isLast = this.#bodyHas === this.#length;
    if (isLast) this.#headerHas = this.#tag = this.#length = this.#bodyHas = 0;
    if (isLast || part.byteLength > 0) this.onPart(part, offset, isLast);
    return at + part.byteLength;
  }
}

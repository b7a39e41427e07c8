/** Bytes in pieces of any size, such as a file stream or the body of an answer. */
export type Bytes = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Reads given numbers of bytes from a stream, which is only pulled as far as needed. */
export class ByteSource {
  readonly #pieces: AsyncGenerator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array(0);
  /** Number of bytes that were read. */
  position = 0;

  constructor(bytes: Bytes) {
    this.#pieces = (async function* () {
      yield* bytes;
    })();
  }

  /** The next bytes, in a buffer of their own; fewer than `length` only at the end of the stream. */
  async read(length: number): Promise<Buffer> {
    const pieces: Uint8Array[] = [];
    let missing = length;
    while (missing > 0) {
      if (this.#rest.byteLength === 0) {
        const next = await this.#pieces.next();
        if (next.done) break;
        this.#rest = next.value;
      }
      const piece = this.#rest.subarray(0, missing);
      this.#rest = this.#rest.subarray(piece.byteLength);
      missing -= piece.byteLength;
      pieces.push(piece);
    }
    this.position += length - missing;
    return Buffer.concat(pieces);
  }

  /** Releases the stream. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pieces.return(undefined);
  }
}

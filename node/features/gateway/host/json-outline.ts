const quote = 0x22;
const backslash = 0x5c;
const openBracket = 0x5b;
const closeBracket = 0x5d;
const openBrace = 0x7b;
const closeBrace = 0x7d;
const space = 0x20;

/** Deep enough for `usage.prompt_tokens_details.cached_tokens` and `choices[0].finish_reason`. */
const depthMax = 3;
const stringBytesMax = 1_024;

/**
 * Shortens JSON as its bytes come: containers below `depthMax` and long strings become empty. Parsing a whole batch of
 * embeddings would block the node for a second, and its outline has all that the gateway reads.
 */
export class JsonOutline {
  #bytes = Buffer.alloc(64 * 1_024);
  #length = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** Where the content of the present string begins in `#bytes`; undefined if that content is dropped. */
  #stringStart: number | undefined;

  get byteLength(): number {
    return this.#length;
  }

  get text(): string {
    return this.#bytes.toString('utf8', 0, this.#length);
  }

  add(chunk: Uint8Array): void {
    if (this.#length + chunk.length > this.#bytes.length)
      this.#bytes = Buffer.concat([this.#bytes], 2 * (this.#length + chunk.length));
    for (let index = 0; index < chunk.length; index++) {
      const byte = chunk[index] ?? 0;
      if (this.#isInString) this.#addToString(byte);
      else if (byte > space) this.#addToStructure(byte);
    }
  }

  #addToStructure(byte: number): void {
    if (byte === closeBrace || byte === closeBracket) this.#depth -= 1;
    const isShown = this.#depth <= depthMax;
    if (isShown) this.#bytes[this.#length++] = byte;
    if (byte === openBrace || byte === openBracket) this.#depth += 1;
    if (byte !== quote) return;
    this.#isInString = true;
    this.#stringStart = isShown ? this.#length : undefined;
  }

  #addToString(byte: number): void {
    this.#isInString = this.#isEscaped || byte !== quote;
    this.#isEscaped = !this.#isEscaped && byte === backslash;
    if (!this.#isInString) {
      if (this.#depth <= depthMax) this.#bytes[this.#length++] = quote;
    } else if (this.#stringStart !== undefined) {
      this.#bytes[this.#length++] = byte;
      if (this.#length - this.#stringStart <= stringBytesMax) return;
      this.#length = this.#stringStart;
      this.#stringStart = undefined;
    }
  }
}

export interface LineSplitterEvents {
  line(line: string): void;
  /** A line exceeds the limit. No lines follow. */
  tooLong(reason: string): void;
}

const mb = 1024 * 1024;
const newline = 0x0a;

/**
 * Splits a stream of UTF-8 at line feeds, and keeps no more than one line. A chunk may end within a character. Use this
 * instead of `node:readline`, which also ends a line at U+2028 and U+2029, and JSON has those unescaped.
 */
export class LineSplitter {
  readonly #bytesMax: number;
  readonly #events: LineSplitterEvents;
  #parts: Buffer[] = [];
  #partialBytes = 0;
  #isClosed = false;

  constructor(bytesMax: number, events: LineSplitterEvents) {
    this.#bytesMax = bytesMax;
    this.#events = events;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  take(chunk: Buffer): void {
    let from = 0;
    for (let end = chunk.indexOf(newline); end !== -1 && !this.#isClosed; end = chunk.indexOf(newline, from)) {
      const line = Buffer.concat([...this.#parts, chunk.subarray(from, end)]);
      this.#parts = [];
      this.#partialBytes = 0;
      from = end + 1;
      if (line.byteLength > this.#bytesMax) this.#refuse();
      else this.#events.line(line.toString('utf8'));
    }
    if (this.#isClosed) return;
    this.#partialBytes += chunk.byteLength - from;
    if (this.#partialBytes > this.#bytesMax) this.#refuse();
    else if (from < chunk.byteLength) this.#parts.push(chunk.subarray(from));
  }

  /** Passes on a last line that has no line break. */
  end(): void {
    if (this.#partialBytes > 0) this.take(Buffer.of(newline));
  }

  /** Passes on no more lines. */
  close(): void {
    this.#isClosed = true;
    this.#parts = [];
  }

  #refuse(): void {
    this.#events.tooLong(`it wrote a line of more than ${Math.round(this.#bytesMax / mb)} MB`);
    this.close();
  }
}

/** Passes on the lines of a stream whose writer is trusted to keep them short enough. */
export function readLines(input: NodeJS.ReadableStream, line: (line: string) => void): void {
  const lines = new LineSplitter(Number.POSITIVE_INFINITY, { line, tooLong() {} });
  input.on('data', (chunk: Buffer) => lines.take(chunk)).on('end', () => lines.end());
}

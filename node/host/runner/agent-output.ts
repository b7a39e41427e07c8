import type { Readable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { LineSplitter } from '../../../sdk/flow/line-splitter.ts';
import { cutText } from '../../lib/text.ts';

export interface PrintedLinesInit {
  write: (line: string) => void;
  /** Receives every line, also those that are not passed on. */
  hear?: (line: string, nowMs: number) => void;
  /** Characters of a line that are passed on. */
  lineLengthMax: number;
  /** Lines passed on within a second. */
  linesPerSMax: number;
}

/**
 * Splits what a program prints into lines and passes them on, up to a rate that a log can take. The number of dropped
 * lines is passed on as well.
 */
export class PrintedLines {
  readonly #init: PrintedLinesInit;
  readonly #rate: RateLimit;
  #partial = '';
  #droppedCount = 0;

  constructor(init: PrintedLinesInit) {
    this.#init = init;
    this.#rate = new RateLimit(init.linesPerSMax);
  }

  /** Takes the next chunk. `nowMs`: time of a monotonic clock. */
  push(text: string, nowMs: number): void {
    let from = 0;
    for (let end = text.indexOf('\n'); end !== -1; end = text.indexOf('\n', from)) {
      this.#append(text.slice(from, end));
      this.#write(nowMs);
      from = end + 1;
    }
    this.#append(text.slice(from));
  }

  /** Passes on an unfinished last line, and the number of dropped lines. */
  end(nowMs: number): void {
    this.#write(nowMs);
    this.#writeDropped();
  }

  /** One code unit beyond the limit shows whether the cut would split a character. */
  #append(text: string): void {
    this.#partial += text.slice(0, this.#init.lineLengthMax + 1 - this.#partial.length);
  }

  #write(nowMs: number): void {
    const line = cutText(this.#partial, this.#init.lineLengthMax);
    this.#partial = '';
    if (line === '') return;
    this.#init.hear?.(line, nowMs);
    if (!this.#rate.passes(nowMs)) {
      this.#droppedCount += 1;
      return;
    }
    this.#writeDropped();
    this.#init.write(line);
  }

  #writeDropped(): void {
    if (this.#droppedCount > 0) this.#init.write(`(${this.#droppedCount} lines were not kept: too many at once)`);
    this.#droppedCount = 0;
  }
}

export interface AgentOutputInit {
  /** Bytes of the longest protocol line that is accepted. */
  lineBytesMax: number;
  printed: PrintedLinesInit;
  onLine(line: string): void;
  /** Called once, when the agent has written a line that is too long, or when `break` is called. */
  onBroken(reason: string): void;
}

/** Reads what an agent writes: protocol lines on its output, lines for people on its error stream. */
export class AgentOutput {
  readonly #init: AgentOutputInit;
  readonly #printedLines: PrintedLines;
  readonly #decoder = new StringDecoder('utf8');
  readonly #lines: LineSplitter;
  #lastPrinted = '';

  constructor(init: AgentOutputInit) {
    this.#init = init;
    const write = (line: string): void => {
      this.#lastPrinted = line;
      init.printed.write(line);
    };
    this.#lines = new LineSplitter(init.lineBytesMax, {
      line: (line) => init.onLine(line),
      tooLong: (reason) => this.#break(reason),
    });
    this.#printedLines = new PrintedLines({ ...init.printed, write });
  }

  /** Whether protocol lines are no longer passed on. */
  get over(): boolean {
    return this.#lines.isClosed;
  }

  /** Takes a chunk of the output. */
  take(chunk: Buffer): void {
    this.#lines.take(chunk);
  }

  /** Takes a chunk of the error stream. */
  takeErrors(chunk: Buffer): void {
    this.#printedLines.push(this.#decoder.write(chunk), performance.now());
  }

  endErrors(): void {
    this.#printedLines.end(performance.now());
  }

  /** Reports the output as broken. The last line that the agent printed is added to the reason. */
  break(reason: string): void {
    this.#break(this.#lastPrinted === '' ? reason : `${reason}: ${this.#lastPrinted}`);
  }

  /** Stops passing on protocol lines, without a call of `onBroken`. */
  close(): void {
    this.#lines.close();
  }

  #break(reason: string): void {
    if (this.over) return;
    this.close();
    this.#init.onBroken(reason);
  }
}

const windowMs = 1_000;

/** Limits how much passes within a second. When the limit is reached, nothing passes until the next second begins. */
export class RateLimit {
  readonly #perSMax: number;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #passedAmount = 0;

  constructor(perSMax: number) {
    this.#perSMax = perSMax;
  }

  /**
   * Whether more may pass now. If so, `amount` is counted, even if it exceeds the limit. `nowMs`: time of a monotonic
   * clock.
   */
  passes(nowMs: number, amount = 1): boolean {
    if (this.restMs(nowMs) === 0) {
      this.#windowStartMs = nowMs;
      this.#passedAmount = 0;
    }
    if (this.#passedAmount >= this.#perSMax) return false;
    this.#passedAmount += amount;
    return true;
  }

  /** Time until the next second begins, ms. */
  restMs(nowMs: number): number {
    return Math.max(0, this.#windowStartMs + windowMs - nowMs);
  }
}

/** Several times as much as is passed on to the log. */
const bytesPerSMax = 1024 * 1024;

/**
 * Limits how fast a program's output is read, since the node would do little else if a program prints without end.
 * Above the limit, nothing is read for the rest of the second, and the program waits because its pipe is full.
 */
export class ReadingRate {
  readonly #stream: Readable;
  #rate = new RateLimit(bytesPerSMax);

  constructor(stream: Readable) {
    this.#stream = stream;
  }

  /** Counts bytes that were just read. */
  count(bytes: number): void {
    const nowMs = performance.now();
    if (this.#rate.passes(nowMs, bytes) || this.#stream.isPaused()) return;
    this.#stream.pause();
    setTimeout(() => this.#stream.resume(), this.#rate.restMs(nowMs)).unref();
  }

  /** Resets the limit when the writer has ended, so that its last output is read at once. */
  renew(): void {
    this.#rate = new RateLimit(bytesPerSMax);
    this.#stream.resume();
  }
}

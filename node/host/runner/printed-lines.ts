import { cutText } from '../../lib/text.ts';
import { RateLimit } from './rate-limit.ts';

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

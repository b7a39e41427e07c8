import { StringDecoder } from 'node:string_decoder';
import { LineSplitter } from '../../../sdk/flow/line-splitter.ts';
import { PrintedLines, type PrintedLinesInit } from './printed-lines.ts';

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

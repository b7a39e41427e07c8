import type { Readable } from 'node:stream';
import { PrintedLines, ReadingRate } from '../runner/agent-output.ts';
import { defaultLineLimits } from '../runner/line-limits.ts';

/** The text with which V8 reports a fatal error. */
const fatalLine = /(FATAL ERROR: .*|Fatal JavaScript .*)$/;
/** Beginning of Node's diagnostic report: one long line, which names the thread near its beginning. */
const reportHead = '{"header":{"reportVersion"';
const reportThread = /"threadId":(\d{1,9})\b/;
/**
 * Longest time from a fatal error to the end of the process. If the process runs on for longer, the text came from a
 * program that an agent started.
 */
const dyingMsMax = 30_000;
const linesMax = 40;
const lineLengthMax = 400;
const none = { fatal: undefined, thread: undefined };

/** Passes on what a process prints, line by line, and keeps the last lines for its crash report. */
export class LastWords {
  readonly #streams: { lines: PrintedLines; rate: ReadingRate }[];
  #last: string[] = [];
  #fatal: string | undefined;
  #fatalAtMs = Number.NEGATIVE_INFINITY;
  #thread: number | undefined;

  constructor(streams: readonly Readable[], passOn: (line: string) => void) {
    this.#streams = streams.map((stream) => {
      const write = (line: string): void => {
        if (!line.includes(reportHead)) passOn(line);
      };
      const lines = new PrintedLines({ ...defaultLineLimits, write, hear: (line, nowMs) => this.#hear(line, nowMs) });
      const rate = new ReadingRate(stream);
      stream.setEncoding('utf8');
      stream.on('data', (text: string) => {
        lines.push(text, performance.now());
        rate.count(Buffer.byteLength(text));
      });
      stream.on('error', () => {});
      return { lines, rate };
    });
  }

  /** Reads the rest of the output without a rate limit, once the process has ended. */
  hurry(): void {
    for (const { rate } of this.#streams) rate.renew();
  }

  /**
   * The last lines. If a fatal error ended the process, also that error and the thread that caused it, if it was
   * reported.
   */
  end(): { lines: string[]; fatal: string | undefined; thread: number | undefined } {
    const nowMs = performance.now();
    for (const { lines } of this.#streams) lines.end(nowMs);
    const gaveUp = nowMs - this.#fatalAtMs <= dyingMsMax;
    return { lines: this.#last, ...(gaveUp ? { fatal: this.#fatal, thread: this.#thread } : none) };
  }

  #hear(line: string, nowMs: number): void {
    if (line.includes(reportHead)) {
      const thread = Number(reportThread.exec(line)?.[1] ?? 0);
      // Thread 0 is the main thread of the process, which runs no agent.
      this.#thread = thread === 0 ? undefined : thread;
      return;
    }
    const text = line.slice(0, lineLengthMax);
    const fatal = fatalLine.exec(text)?.[1];
    if (fatal !== undefined) {
      this.#last = [];
      this.#fatal = fatal;
      this.#fatalAtMs = nowMs;
      this.#thread = undefined;
    }
    this.#last.push(text);
    if (this.#last.length > linesMax) this.#last.shift();
  }
}

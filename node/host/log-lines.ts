import { copyFile, fstatSync, ftruncate, type Stats, stat, write, writeSync } from 'node:fs';

/** Bytes that are kept while the destination accepts none. When more lines come, those that wait are lost. */
const waitingBytesMax = 4 * 1024 * 1024;
/** Bytes of one write. What has not arrived when the process ends may be lost. */
const writeBytesMax = 16 * 1024;
const busyRetryMs = 20;
/** Size at which a log file is rotated. The copy replaces the one before. */
export const logFileBytesMax = 10 * 1024 * 1024;
/** Time for which the end of the process waits for a reader of its log. */
const lastLinesMs = 500;
const napMs = 10;
const newline = 10;
const nothing = Buffer.alloc(0);

/**
 * Writes the log to a file, a pipe or a terminal. It neither fails nor blocks the process: lines that cannot be written
 * are lost, and a line in their place says so as soon as lines can be written again.
 */
export class LogLines {
  readonly #fd: number;
  readonly #isPipe: boolean;
  readonly #file: string | undefined;
  #fileBytes: number;
  #waitingParts: Buffer[] = [];
  #waitingBytes = 0;
  /** The bytes to write next, already taken from the waiting lines. */
  #rest: Buffer = nothing;
  #isBusy = false;
  /** Why lines were lost, until the log reports it. */
  #loss: string | undefined;
  /** Whether the last line that was written is incomplete. */
  #isTorn = false;

  /**
   * `fd`: if it is a pipe, it must not block, like that of `process.stdout`. `file`: path of the log file, if it is to
   * be rotated to `….1` when it has grown large.
   */
  constructor(fd: number, file?: string) {
    const stats = fstatSync(fd);
    this.#fd = fd;
    this.#isPipe = stats.isFIFO();
    this.#file = stats.isFile() ? file : undefined;
    this.#fileBytes = stats.size;
  }

  write(line: string): void {
    const bytes = Buffer.from(line);
    if (this.#waitingBytes + bytes.length > waitingBytesMax) {
      this.#waitingParts = [];
      this.#waitingBytes = 0;
      this.#loss = 'nobody took them';
    }
    this.#waitingParts.push(bytes);
    this.#waitingBytes += bytes.length;
    if (this.#isBusy) return;
    this.#isBusy = true;
    // Lines of one turn are written together.
    setImmediate(() => this.#next());
  }

  /** Writes the waiting lines before it returns, or gives up after a short time. For the last lines of a process. */
  flushSync(): void {
    const untilMs = performance.now() + lastLinesMs;
    while (this.#take()) {
      try {
        const bytes = this.#rest;
        this.#rest = this.#wrote(bytes, writeSync(this.#fd, bytes));
      } catch (error) {
        if (!isBusy(error)) this.#lose(error);
        else if (performance.now() > untilMs) return;
        else Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, napMs);
      }
    }
  }

  #next(): void {
    this.#isBusy = this.#take();
    if (!this.#isBusy) return;
    const bytes = this.#rest.subarray(0, writeBytesMax);
    this.#rest = this.#rest.subarray(bytes.length);
    this.#write(bytes, (error, written) => {
      if (error !== null && !isBusy(error)) this.#lose(error);
      else {
        const left = error === null ? this.#wrote(bytes, written) : bytes;
        if (left.length > 0) this.#rest = Buffer.concat([left, this.#rest]);
      }
      this.#fileBytes += written;
      if (isBusy(error)) setTimeout(() => this.#next(), busyRetryMs).unref();
      else if (this.#file !== undefined && this.#fileBytes > logFileBytesMax && !this.#isTorn)
        this.#putAside(this.#file);
      else this.#next();
    });
  }

  /**
   * Rotates the log file. What cannot be copied is lost, because the disk may be full. If another file has the name by
   * now, that file is left as it is.
   */
  #putAside(file: string): void {
    this.#fileBytes = 0;
    stat(file, (_error, found?: Stats) => {
      if (found?.ino !== fstatSync(this.#fd).ino) return this.#next();
      copyFile(file, `${file}.1`, () => ftruncate(this.#fd, 0, () => this.#next()));
    });
  }

  /**
   * Writes to a pipe at once, as much as the pipe has room for. So no write is under way when the last lines are
   * written.
   */
  #write(bytes: Buffer, done: (error: Error | null, written: number) => void): void {
    if (!this.#isPipe) return write(this.#fd, bytes, done);
    let written = 0;
    let failure: Error | null = null;
    try {
      written = writeSync(this.#fd, bytes);
    } catch (error) {
      failure = error as Error;
    }
    done(failure, written);
  }

  /** Takes the next bytes to write, and returns whether there are any. */
  #take(): boolean {
    if (this.#rest.length === 0 && this.#waitingParts.length > 0) {
      this.#rest = Buffer.concat([this.#missing(), ...this.#waitingParts]);
      this.#waitingParts = [];
      this.#waitingBytes = 0;
    }
    return this.#rest.length > 0;
  }

  /** The line that stands in place of lost lines. */
  #missing(): Buffer {
    if (this.#loss === undefined) return nothing;
    const line = JSON.stringify({ level: 40, time: Date.now(), msg: `lines are missing here: ${this.#loss}` });
    this.#loss = undefined;
    return Buffer.from(`${this.#isTorn ? '\n' : ''}${line}\n`);
  }

  /** Returns the bytes that are still to be written. */
  #wrote(bytes: Buffer, written: number): Buffer {
    this.#isTorn = bytes[written - 1] !== newline;
    return bytes.subarray(written);
  }

  #lose(error: unknown): void {
    this.#rest = nothing;
    this.#loss = (error as Error).message;
  }
}

function isBusy(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | null)?.code === 'EAGAIN';
}

const intervalMs = 10_000;
const attemptsToldMax = 8;

/** Writes every 10 s into the log what a node waits for, as long as it cannot serve users. */
export class WaitLog {
  readonly #log: (text: string) => void;
  /** The latest result of each join address, as text. */
  readonly #attempts = new Map<string, string>();
  #waiting: { sinceMs: number; lines: number } | undefined;

  constructor(log: (text: string) => void) {
    this.#log = log;
  }

  onJoinAttempt(address: string, text: string): void {
    this.#attempts.set(address, text);
  }

  /** Called about once a second. `waitsFor` is undefined while the node is ready. */
  look(nowMs: number, waitsFor: string | undefined): void {
    if (waitsFor === undefined) {
      this.#waiting = undefined;
      this.#attempts.clear();
      return;
    }
    this.#waiting ??= { sinceMs: nowMs, lines: 0 };
    const lines = Math.floor((nowMs - this.#waiting.sinceMs) / intervalMs);
    if (lines <= this.#waiting.lines) return;
    this.#waiting.lines = lines;
    const attempts = [...this.#attempts.values()].slice(0, attemptsToldMax);
    const tried = attempts.length === 0 ? '' : `. Join addresses: ${attempts.join('; ')}`;
    this.#log(`this node has waited ${(lines * intervalMs) / 1_000} s for ${waitsFor}${tried}`);
  }
}

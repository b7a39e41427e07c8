import type { Readable, Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { readLines } from '../../../sdk/flow/line-splitter.ts';

/**
 * The machine's monotonic clock, ms. All processes share it, whereas `performance.now()` counts from the start of each.
 */
export function machineMs(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1_000 + nanoseconds / 1e6;
}

/** Converts a time of this process (`performance.now()`) to the machine's clock, ms. */
export const toMachineMs = (ownMs: number): number => ownMs - performance.now() + machineMs();

/** Converts a time of the machine's clock to one of this process (`performance.now()`), ms. */
export const fromMachineMs = (ms: number): number => ms - machineMs() + performance.now();

const heard = 0;
const current = 1;
const enteredAt = 2;
const allBusy = 3;
const firstSlot = 4;
const cellsOfSlot = 3;
const begunAt = 0;
const busy = 1;
const allBusyAtBegin = 2;

/**
 * Memory in which a thread shows what it is doing, even while it is too busy to answer. The node reads it. Only the
 * thread writes it, except that the node clears slots. Slots are numbered from 0. No lock is needed, because the
 * machines that Node runs on write aligned numbers of 8 bytes whole.
 *
 * The node and the thread each measure their offset to the machine's clock once. Their times can differ by
 * milliseconds, so they cannot order two events that are closer together than that.
 */
export class ThreadBoard {
  readonly memory: SharedArrayBuffer;
  readonly #cells: Float64Array;
  readonly #aheadMs: number;
  readonly #performance = performance;

  constructor(memory: SharedArrayBuffer) {
    this.memory = memory;
    this.#cells = new Float64Array(memory);
    this.#aheadMs = machineMs() - this.#performance.now();
  }

  static forSlots(slots: number): ThreadBoard {
    const cells = firstSlot + cellsOfSlot * (slots + 1);
    return new ThreadBoard(new SharedArrayBuffer(cells * Float64Array.BYTES_PER_ELEMENT));
  }

  /** An extra slot, after those of the agents, for all code that stopped agents have left behind, such as timers. */
  get leftoverSlot(): number {
    return (this.#cells.length - firstSlot) / cellsOfSlot - 1;
  }

  nowMs(): number {
    return this.#performance.now() + this.#aheadMs;
  }

  // ---- read by the node ----

  /** When the thread last took a message. */
  get heardMs(): number {
    return this.#cells[heard] ?? 0;
  }

  /** Slot of the agent whose code runs, or ran when the thread ended; undefined if no agent's code runs. */
  get currentSlot(): number | undefined {
    const slot = (this.#cells[current] ?? 0) - 1;
    return slot < 0 ? undefined : slot;
  }

  /** When the thread began the current work of a slot; 0 if it has not. */
  begunMs(slot: number): number {
    return this.#cells[cellOf(slot, begunAt)] ?? 0;
  }

  /** Time for which the code of the slot has run since then. */
  busyMs(slot: number): number {
    const begun = this.#cells[cellOf(slot, busy)] ?? 0;
    return this.currentSlot === slot ? begun + this.nowMs() - (this.#cells[enteredAt] ?? 0) : begun;
  }

  /** Time for which the code of other slots has run since the thread began the current work of this one. */
  othersBusyMs(slot: number): number {
    const cells = this.#cells;
    const runningMs = this.currentSlot === undefined ? 0 : this.nowMs() - (cells[enteredAt] ?? 0);
    return runningMs + (cells[allBusy] ?? 0) - (cells[cellOf(slot, allBusyAtBegin)] ?? 0) - this.busyMs(slot);
  }

  /** Resets a slot before its agent gets new work. */
  clear(slot: number): void {
    this.#cells[cellOf(slot, begunAt)] = 0;
  }

  // ---- written by the thread ----

  hear(): void {
    this.#cells[heard] = this.nowMs();
  }

  begin(slot: number): void {
    const cells = this.#cells;
    const nowMs = this.nowMs();
    cells[cellOf(slot, busy)] = 0;
    cells[cellOf(slot, allBusyAtBegin)] = cells[allBusy] ?? 0;
    cells[cellOf(slot, begunAt)] = nowMs;
    cells[enteredAt] = nowMs;
  }

  /** Records that the code of this slot runs from now on, or no agent's code. */
  enter(slot: number | undefined): void {
    const cells = this.#cells;
    const nowMs = this.nowMs();
    const before = this.currentSlot;
    if (before !== undefined) {
      const cell = cellOf(before, busy);
      const ranMs = nowMs - (cells[enteredAt] ?? 0);
      cells[cell] = (cells[cell] ?? 0) + ranMs;
      cells[allBusy] = (cells[allBusy] ?? 0) + ranMs;
    }
    cells[enteredAt] = nowMs;
    cells[current] = slot === undefined ? 0 : slot + 1;
  }
}

const cellOf = (slot: number, which: number): number => firstSlot + cellsOfSlot * slot + which;

type Write = (chunk: string | Uint8Array, ...rest: unknown[]) => boolean;

const mark = /^(\d{1,4}) ([\w-]+)$/;

/**
 * The agents of a thread share its streams, so each write becomes a line with the slot of its agent and the text in
 * base64. A write may end within a character, so each slot has a decoder. What no agent writes is left out.
 */
export function markOutput(stream: Writable, slotOf: () => number | undefined): void {
  const write = stream.write.bind(stream) as Write;
  const decoders: StringDecoder[] = [];
  const lineOf = (slot: number, bytes: Uint8Array): string => {
    const text = (decoders[slot] ??= new StringDecoder()).write(bytes);
    return `\n${slot} ${Buffer.from(text).toString('base64url')}\n`;
  };
  const marked: Write = (chunk, encoding, ...rest) => {
    const isText = typeof encoding === 'string';
    const bytes =
      typeof chunk === 'string' ? Buffer.from(chunk, isText ? (encoding as BufferEncoding) : 'utf8') : chunk;
    const slot = slotOf();
    const line = Buffer.from(slot === undefined ? '\n' : lineOf(slot, bytes));
    return isText ? write(line, ...rest) : write(line, encoding, ...rest);
  };
  Object.defineProperty(stream, 'write', { value: marked, writable: true, configurable: true });
}

/** Reads a stream that `markOutput` writes. */
export function readMarkedOutput(stream: Readable, onText: (slot: number, text: string) => void): void {
  readLines(stream, (line) => {
    const [, slot, text = ''] = mark.exec(line) ?? [];
    if (slot !== undefined) onText(Number(slot), Buffer.from(text, 'base64url').toString());
  });
}

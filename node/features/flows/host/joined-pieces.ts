import type { ExecutorReport } from '../../flows/hosting/ports.ts';
import { flowLimits } from '../../flows/model/limits.ts';

type Piece = Extract<ExecutorReport, { type: 'piece' }>;

const windowMs = 50;
const highSurrogate = /^[\ud800-\udbff]$/;

/**
 * Joins the pieces of a stream that follow each other closely. A piece costs a record of some hundred bytes, and in a
 * called run a message too, while a model sends a few characters at a time. The first piece after a pause waits for nothing.
 * No piece ends between the two surrogates of a character, since a reader could print neither half.
 */
export class JoinedPieces {
  readonly #pass: (report: ExecutorReport) => void;
  /** The held pieces by their step's key, for each execution that has passed a piece on within the window. */
  readonly #held = new Map<number, Map<string, Piece>>();
  /** By `<execution>/<key>`: the high surrogate with which a stream has ended so far. */
  readonly #halves = new Map<string, string>();

  constructor(pass: (report: ExecutorReport) => void) {
    this.#pass = pass;
  }

  add(report: ExecutorReport): void {
    if (!('key' in report)) return this.#join(report);
    const { type, execution, key } = report;
    const stream = `${execution}/${key}`;
    let text = (this.#halves.get(stream) ?? '') + (type === 'piece' ? report.text : '');
    this.#halves.delete(stream);
    if (type === 'piece' && highSurrogate.test(text.slice(-1))) {
      this.#halves.set(stream, text.slice(-1));
      text = text.slice(0, -1);
    }
    if (text !== '' && (type === 'piece' || type === 'done')) this.#join({ type: 'piece', execution, key, text });
    if (type !== 'piece') this.#join(report);
  }

  #join(report: ExecutorReport): void {
    const { execution } = report;
    const held = this.#held.get(execution);
    if (report.type !== 'piece') this.#release(execution);
    else if (held === undefined) this.#openWindow(execution);
    else {
      const text = (held.get(report.key)?.text ?? '') + report.text;
      const fits = text.length <= flowLimits.pieceLengthMax;
      if (!fits) this.#release(execution);
      return void held.set(report.key, fits ? { ...report, text } : report);
    }
    this.#pass(report);
  }

  #openWindow(execution: number): void {
    this.#held.set(execution, new Map());
    setTimeout(() => {
      if (!this.#held.get(execution)?.size) return void this.#held.delete(execution);
      this.#release(execution);
      this.#openWindow(execution);
    }, windowMs).unref();
  }

  #release(execution: number): void {
    const held = this.#held.get(execution);
    for (const piece of held?.values() ?? []) this.#pass(piece);
    held?.clear();
  }
}

import type { ExecutorReport } from '../../flows/hosting/ports.ts';
import { flowLimits } from '../../flows/model/limits.ts';

type Piece = Extract<ExecutorReport, { type: 'piece' }>;

const windowMs = 50;

/**
 * Joins the pieces of a stream that follow each other closely. A piece costs a record of some hundred bytes, and in a
 * called run a message too, while a model sends a few characters at a time. The first piece after a pause waits for nothing.
 */
export class JoinedPieces {
  readonly #pass: (report: ExecutorReport) => void;
  /** The held pieces by their step's key, for each execution that has passed a piece on within the window. */
  readonly #held = new Map<number, Map<string, Piece>>();

  constructor(pass: (report: ExecutorReport) => void) {
    this.#pass = pass;
  }

  add(report: ExecutorReport): void {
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

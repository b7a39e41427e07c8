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

interface Held {
  untilMs: number;
  /** Answers the query if it has what it waits for, and returns whether it has. */
  tryAnswer(): boolean;
}

const pruneEveryMs = 10_000;

/** The long polls of one inbox, by what they wait for. A step looks only at those whose subject it has changed. */
export class HeldQueries {
  readonly #held = new Map<string, Held[]>();
  readonly #changed = new Set<string>();
  #prunedMs = 0;

  hold(subject: string, held: Held, nowMs: number): void {
    if (Math.abs(nowMs - this.#prunedMs) >= pruneEveryMs) {
      this.#prunedMs = nowMs;
      for (const each of this.#held.keys()) this.#keep(each, ({ untilMs }) => untilMs > nowMs);
    }
    this.#held.getOrInsertComputed(subject, () => []).push(held);
  }

  onChanged(subject: string): void {
    if (this.#held.has(subject)) this.#changed.add(subject);
  }

  /** Call it after a step. */
  answer(nowMs: number): void {
    for (const subject of this.#changed) this.#keep(subject, (held) => held.untilMs > nowMs && !held.tryAnswer());
    this.#changed.clear();
  }

  #keep(subject: string, stays: (held: Held) => boolean): void {
    const left = this.#held.get(subject)?.filter(stays) ?? [];
    if (left.length === 0) this.#held.delete(subject);
    else this.#held.set(subject, left);
  }
}

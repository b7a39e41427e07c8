/** Number of time marks, so that ages are accurate to 1/64 of the maximum age. */
const marksMax = 64;

/**
 * Approximate times of an agent's steps on this host's clock, for forgetting results by age. A new host does not know
 * the ages, so it keeps the results that it took over for the full time again.
 */
export class ResultAges {
  readonly #ageMsMax: number;
  #marks: { sequence: number; atMs: number }[] = [];
  #keptFrom = 0;

  constructor(ageMsMax: number) {
    this.#ageMsMax = ageMsMax;
  }

  /** Forgets all ages, as another instance took over. */
  restart(): void {
    this.#marks = [];
    this.#keptFrom = 0;
  }

  /** Steps below this one are older than the maximum age. */
  get keptFrom(): number {
    return this.#keptFrom;
  }

  /** Notes the newest step at this time. To be called from time to time. */
  note(nowMs: number, sequence: number): void {
    const last = this.#marks.at(-1);
    if (last === undefined || nowMs - last.atMs >= this.#ageMsMax / marksMax)
      this.#marks.push({ sequence, atMs: nowMs });
    for (let [first] = this.#marks; first !== undefined && nowMs - first.atMs > this.#ageMsMax; [first] = this.#marks) {
      this.#keptFrom = first.sequence + 1;
      this.#marks.shift();
    }
  }
}

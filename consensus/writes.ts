/** Batches that were handed out for the disk and are not confirmed yet, oldest first. */
export class Writes {
  #pendingWrites: { write: object; sinceMs: number }[] = [];

  began(write: object, nowMs: number): void {
    this.#pendingWrites.push({ write, sinceMs: nowMs });
  }

  /** Records that a batch, and all earlier ones, are on disk. */
  ended(write: object): void {
    const place = this.#pendingWrites.findIndex((waiting) => waiting.write === write);
    if (place >= 0) this.#pendingWrites.splice(0, place + 1);
  }

  get isEmpty(): boolean {
    return this.#pendingWrites.length === 0;
  }

  /** Time at which the oldest pending write began, ms; Infinity when there is none. */
  get pendingSinceMs(): number {
    return this.#pendingWrites[0]?.sinceMs ?? Number.POSITIVE_INFINITY;
  }
}

/** The strings that were added last. Beyond the limit, the oldest is evicted. */
export class RecentSet {
  readonly #sizeMax: number;
  readonly #items = new Set<string>();

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  add(item: string): void {
    const [oldest = item] = this.#items.add(item);
    if (this.#items.size > this.#sizeMax) this.#items.delete(oldest);
  }

  has(item: string): boolean {
    return this.#items.has(item);
  }
}

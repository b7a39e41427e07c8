/** One FIFO queue per key. Only the head of each queue may proceed. */
export class KeyOrder<T> {
  readonly #byKey = new Map<string, T[]>();

  enter(key: string, item: T): void {
    const items = this.#byKey.get(key);
    if (items === undefined) this.#byKey.set(key, [item]);
    else items.push(item);
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  isFirst(key: string, item: T): boolean {
    return this.#byKey.get(key)?.[0] === item;
  }

  /** The items that have to wait, those of each key in their order. */
  *behind(): Generator<T> {
    for (const [, ...behind] of this.#byKey.values()) yield* behind;
  }

  /** Removes an item from any position. Returns the item that became the first one by this, if any. */
  leave(key: string, item: T): T | undefined {
    const items = this.#byKey.get(key) ?? [];
    const at = items.indexOf(item);
    if (at === -1) return undefined;
    items.splice(at, 1);
    if (items.length === 0) this.#byKey.delete(key);
    return at === 0 ? items[0] : undefined;
  }
}

interface RecentListLimits {
  /** Number and size of the items of one list. */
  itemsMax: number;
  listBytesMax: number;
  /** Size of the items of all lists. */
  allBytesMax: number;
}

interface List<T> {
  items: T[];
  bytes: number;
}

/**
 * The latest items of each key, with a limit for each list and one for all together. A full list loses its oldest
 * item. When all together are too large, the list that has not grown for the longest time is dropped. A key without
 * items takes no memory.
 */
export class RecentLists<T> {
  readonly #limits: RecentListLimits;
  readonly #bytesOf: (item: T) => number;
  /** In the order of their last growth. */
  readonly #lists = new Map<string, List<T>>();
  /** The keys that have lost items. */
  readonly #cut = new Set<string>();
  #newest: List<T> | undefined;
  #bytes = 0;

  /** `bytesOf`: the memory that an item keeps alive; it must not change. */
  constructor(limits: RecentListLimits, bytesOf: (item: T) => number) {
    this.#limits = limits;
    this.#bytesOf = bytesOf;
  }

  add(key: string, item: T): void {
    const { itemsMax, listBytesMax, allBytesMax } = this.#limits;
    const list = this.#touch(key);
    list.items.push(item);
    this.#count(list, this.#bytesOf(item));
    while (list.items.length > itemsMax || list.bytes > listBytesMax) {
      this.#count(list, -this.#bytesOf(list.items.shift() as T));
      this.#cut.add(key);
    }
    if (this.#bytes <= allBytesMax) return;
    for (const stalest of this.#lists.keys()) {
      this.delete(stalest);
      this.#cut.add(stalest);
      if (this.#bytes <= allBytesMax) return;
    }
  }

  /** The items of a key, oldest first, until the next change. */
  of(key: string): readonly T[] {
    return this.#lists.get(key)?.items ?? [];
  }

  /** The keys that have items, or have lost some. */
  keys(): string[] {
    return [...new Set([...this.#lists.keys(), ...this.#cut])];
  }

  /** Whether a limit has dropped items of the key. */
  isCut(key: string): boolean {
    return this.#cut.has(key);
  }

  delete(key: string): void {
    const list = this.#lists.get(key);
    if (list === this.#newest) this.#newest = undefined;
    this.#bytes -= list?.bytes ?? 0;
    this.#lists.delete(key);
    this.#cut.delete(key);
  }

  /** The list of a key, which becomes the last to be dropped. */
  #touch(key: string): List<T> {
    const list = this.#lists.get(key) ?? { items: [], bytes: 0 };
    if (list === this.#newest) return list;
    this.#lists.delete(key);
    this.#lists.set(key, list);
    this.#newest = list;
    return list;
  }

  #count(list: List<T>, bytes: number): void {
    list.bytes += bytes;
    this.#bytes += bytes;
  }
}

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

/** How many changes a reader may lag behind. Beyond that it rereads the whole table, which then costs little more. */
const keysMax = 1_024;

const noKeys: ReadonlySet<string> = new Set();

/** Tells each of its readers which keys of a table have changed since that reader last asked. */
export class ChangeFeed {
  #keys: string[] = [];
  /** Rises with every change. */
  version = 0;

  add(key: string): void {
    if (this.#keys.length >= 2 * keysMax) this.#keys = this.#keys.slice(keysMax);
    this.#keys.push(key);
    this.version += 1;
  }

  /** Records that any key may have changed. */
  addAll(): void {
    this.#keys = [];
    this.version += 1;
  }

  /** The keys that changed after a version; undefined when they are no longer known. */
  since(version: number): ReadonlySet<string> | undefined {
    const count = this.version - version;
    if (count === 0) return noKeys;
    return count > this.#keys.length ? undefined : new Set(this.#keys.slice(-count));
  }
}

/** One reader of a `ChangeFeed`. */
export class Changes {
  readonly #feed: ChangeFeed;
  readonly #allKeys: () => Iterable<string>;
  #version = Number.NEGATIVE_INFINITY;

  constructor(feed: ChangeFeed, allKeys: () => Iterable<string>) {
    this.#feed = feed;
    this.#allKeys = allKeys;
  }

  /**
   * The keys that were added, changed or deleted since the last call. If those are not known, as at the first call, it
   * returns all keys of the table and of `known`: the reader's own table, in which deleted keys may be left.
   */
  take(known?: { keys(): Iterable<string> }): ReadonlySet<string> {
    const changed = this.#feed.since(this.#version);
    this.#version = this.#feed.version;
    return changed ?? new Set([...this.#allKeys(), ...(known?.keys() ?? [])]);
  }

  /** The next `take` returns all keys. */
  forget(): void {
    this.#version = Number.NEGATIVE_INFINITY;
  }
}

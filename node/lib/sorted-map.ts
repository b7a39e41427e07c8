/** A block is split above this many keys, so an insertion moves few of them. */
const blockMax = 256;

/** The index of the first of `length` sorted items for which `isBefore` is false. */
export function partitionPoint(length: number, isBefore: (index: number) => boolean): number {
  let low = 0;
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A map that also finds the neighbours of a key. New keys are sorted only when a neighbour is asked for. */
export class SortedMap<V> {
  readonly #values = new Map<string, V>();
  /** The sorted keys. No block is empty. */
  readonly #blocks: string[][] = [];
  #unsorted: string[] = [];

  get size(): number {
    return this.#values.size;
  }

  get(key: string): V | undefined {
    return this.#values.get(key);
  }

  set(key: string, value: V): void {
    const { size } = this.#values;
    if (this.#values.set(key, value).size > size) this.#unsorted.push(key);
  }

  delete(key: string): void {
    if (!this.#values.delete(key)) return;
    const [at, index] = this.#find(key);
    const block = this.#blocks[at] as string[];
    block.splice(index, 1);
    if (block.length === 0) this.#blocks.splice(at, 1);
  }

  /** All entries, in no order. */
  entries(): MapIterator<[string, V]> {
    return this.#values.entries();
  }

  /** The least key at or after `key`. */
  ceiling(key: string): string | undefined {
    const [at, index] = this.#find(key);
    return this.#blocks[at]?.[index];
  }

  /** The greatest key before `key`. */
  lower(key: string): string | undefined {
    const [at, index] = this.#find(key);
    return index > 0 ? this.#blocks[at]?.[index - 1] : this.#blocks[at - 1]?.at(-1);
  }

  /** The greatest key at or before `key`. */
  floor(key: string): string | undefined {
    return this.#values.has(key) ? key : this.lower(key);
  }

  /** The keys from `from` up to, but without, `to`. The map may change meanwhile. */
  *keysIn(from: string, to: string, reverse = false): Generator<string> {
    if (reverse) for (let key = this.lower(to); key !== undefined && key >= from; key = this.lower(key)) yield key;
    else for (let key = this.ceiling(from); key !== undefined && key < to; key = this.ceiling(`${key}\0`)) yield key;
  }

  /** The block of the least key at or after `key`, and its index there. */
  #find(key: string): [number, number] {
    if (this.#unsorted.length > 0) this.#sort();
    const blocks = this.#blocks;
    const at = partitionPoint(blocks.length, (each) => (blocks[each]?.at(-1) as string) < key);
    const block = blocks[at] ?? [];
    return [at, partitionPoint(block.length, (each) => (block[each] as string) < key)];
  }

  #sort(): void {
    const unsorted = this.#unsorted;
    const blocks = this.#blocks;
    this.#unsorted = [];
    for (const key of unsorted) {
      const [found, index] = this.#find(key);
      const at = Math.max(0, Math.min(found, blocks.length - 1));
      const block = (blocks[at] ??= []);
      block.splice(at === found ? index : block.length, 0, key);
      if (block.length > blockMax) blocks.splice(at + 1, 0, block.splice(blockMax / 2));
    }
  }
}

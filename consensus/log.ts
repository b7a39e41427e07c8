import type { Entry } from './entry.ts';
import { entriesFault } from './message.ts';
import { type LogBase, noBase } from './snapshot.ts';

/** Log indexes from `from` through `through`, both included. */
export interface Range {
  from: number;
  through: number;
}

/** Changes that bring the log on disk up to date: remove both ranges, then write the entries. */
export interface LogChange {
  /** Range to remove from the end: entries that conflicted with a leader's. */
  cut: Range | undefined;
  /**
   * Range to remove from the front: entries that a snapshot covers, or all if the log did not match an installed
   * snapshot.
   */
  drop: Range | undefined;
  entries: Entry[];
}

const bytesOf = (entries: readonly Entry[]): number => entries.reduce((sum, { data }) => sum + data.byteLength, 0);

/**
 * The replicated log in memory, and the changes that are not on disk yet. The log begins after its base, which a
 * snapshot covers: other classes use log indexes, never array positions.
 */
export class Log {
  #base: LogBase;
  #entries: Entry[];
  #bytes: number;
  /** First index that was not yet handed out to be written. */
  #unsavedFrom: number;
  /** First index on disk, if the disk holds any entries. */
  #firstOnDisk: number;
  #cutRange: Range | undefined;
  #droppedRange: Range | undefined;

  /** Throws when the entries are not consecutive from the base on, or have a term above `termMax`. */
  constructor(entries: readonly Entry[], termMax: number, base: LogBase = noBase) {
    const fault = entriesFault(entries, base.index, base.term, termMax);
    if (fault !== undefined) {
      throw new Error(`The stored log cannot be used: ${fault}. Nothing was changed. Let this node join anew.`);
    }
    this.#base = base;
    this.#entries = [...entries];
    this.#bytes = bytesOf(entries);
    this.#unsavedFrom = this.lastIndex + 1;
    this.#firstOnDisk = base.index + 1;
  }

  get base(): LogBase {
    return this.#base;
  }

  get lastIndex(): number {
    return this.#base.index + this.#entries.length;
  }

  /** Size of the data of all entries. */
  get bytes(): number {
    return this.#bytes;
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#base.term;
  }

  entry(index: number): Entry | undefined {
    return index > this.#base.index ? this.#entries[index - this.#base.index - 1] : undefined;
  }

  /** Term of the entry at an index; `undefined` when the index is after the end of the log or was compacted. */
  termAt(index: number): number | undefined {
    return index === this.#base.index ? this.#base.term : this.entry(index)?.term;
  }

  /** Whether a log that ends with (`lastIndex`, `lastTerm`) is at least as up-to-date as this one (paper, 5.4.1). */
  isCoveredBy(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /** Whether this log is at least as up-to-date as one that ends with (`index`, `term`) (paper, 5.4.1). */
  isAtLeast(index: number, term: number): boolean {
    return this.lastTerm > term || (this.lastTerm === term && this.lastIndex >= index);
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.index !== this.lastIndex + 1) throw new Error(`entry ${entry.index} behind ${this.lastIndex}`);
      this.#entries.push(entry);
      this.#bytes += entry.data.byteLength;
    }
  }

  /** Removes the entry at an index and all later ones. */
  truncateFrom(index: number): void {
    if (index <= this.#base.index) throw new Error(`cannot cut the log at ${index}`);
    this.#bytes -= bytesOf(this.#entries.splice(index - this.#base.index - 1));
    if (index < this.#unsavedFrom) {
      this.#cutRange = { from: index, through: this.#cutRange?.through ?? this.#unsavedFrom - 1 };
      this.#unsavedFrom = index;
    }
  }

  /** Removes the entries through an index, which a snapshot covers; this index becomes the base. */
  compactTo(index: number): void {
    const term = this.termAt(index);
    if (term === undefined) throw new Error(`cannot compact the log to ${index}`);
    if (index === this.#base.index) return;
    this.#bytes -= bytesOf(this.#entries.slice(0, index - this.#base.index));
    this.#entries = this.#entries.slice(index - this.#base.index);
    this.#base = { index, term };
    this.#dropThrough(Math.min(index, this.#unsavedFrom - 1));
    this.#unsavedFrom = Math.max(this.#unsavedFrom, index + 1);
    this.#firstOnDisk = index + 1;
  }

  /** Removes all entries: the log continues after a snapshot that does not match it. */
  resetTo(base: LogBase): void {
    this.#dropThrough(Math.max(this.#cutRange?.through ?? 0, this.#unsavedFrom - 1));
    this.#cutRange = undefined;
    this.#entries = [];
    this.#bytes = 0;
    this.#base = base;
    this.#unsavedFrom = base.index + 1;
    this.#firstOnDisk = base.index + 1;
  }

  /**
   * The lowest index, from `from` on, such that the entries after it through `through` have at most `bytesMax` bytes.
   */
  firstWithin(from: number, through: number, bytesMax: number): number {
    let bytes = 0;
    for (let index = through; index > from; index -= 1) {
      bytes += this.entry(index)?.data.byteLength ?? 0;
      if (bytes > bytesMax) return index;
    }
    return from;
  }

  /** Entries from an index on: at most `entriesMax` and `bytesMax`, but at least one if there is one. */
  slice(fromIndex: number, entriesMax: number, bytesMax: number): Entry[] {
    const start = fromIndex - this.#base.index - 1;
    if (start < 0) throw new Error(`the log begins behind ${this.#base.index}, asked for ${fromIndex}`);
    let bytes = 0;
    let end = start;
    while (end < this.#entries.length && end - start < entriesMax) {
      bytes += this.#entries[end]?.data.byteLength ?? 0;
      if (bytes > bytesMax && end > start) break;
      end += 1;
    }
    return this.#entries.slice(start, end);
  }

  /** First index in the log of the run of entries with the same term as the entry at `index`. */
  firstIndexOfTermAt(index: number): number {
    const term = this.termAt(index);
    return term === undefined ? index : this.lastIndexUpToTerm(term - 1) + 1;
  }

  /**
   * Last index whose term is at most `term`, or the base index when there is none; terms never decrease along the log.
   */
  lastIndexUpToTerm(term: number): number {
    let low = 0;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#entries[middle]?.term ?? 0) <= term) low = middle + 1;
      else high = middle;
    }
    return this.#base.index + low;
  }

  /** Whether there are changes that `takeChange` has not returned yet. */
  get isChanged(): boolean {
    return this.#unsavedFrom <= this.lastIndex || this.#cutRange !== undefined || this.#droppedRange !== undefined;
  }

  /** Returns the changes since the last call, to be written to disk. */
  takeChange(): LogChange {
    const entries = this.#entries.slice(this.#unsavedFrom - this.#base.index - 1);
    const change = { cut: this.#cutRange, drop: this.#droppedRange, entries };
    this.#unsavedFrom = this.lastIndex + 1;
    this.#cutRange = undefined;
    this.#droppedRange = undefined;
    return change;
  }

  #dropThrough(through: number): void {
    if (through < this.#firstOnDisk) return;
    const from = this.#droppedRange?.from ?? this.#firstOnDisk;
    this.#droppedRange = { from, through: Math.max(through, this.#droppedRange?.through ?? 0) };
    this.#firstOnDisk = through + 1;
  }
}

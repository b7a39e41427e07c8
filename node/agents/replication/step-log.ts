import type { Position, StepEntry } from '../../kernel/wire/message.ts';
import { hashOfBatch } from '../../lib/rows/batch.ts';
import { partitionPoint } from '../../lib/sorted-map.ts';

/** Negative if `a` is the earlier step. No step is earlier than all. */
export const compareSteps = (a: Position | undefined, b: Position | undefined): number =>
  (a?.epoch ?? 0) - (b?.epoch ?? 0) || (a?.sequence ?? 0) - (b?.sequence ?? 0);

export const isSamePosition = (a: Position | undefined, b: Position | undefined): boolean =>
  a?.checksum === b?.checksum && compareSteps(a, b) === 0;

/** The position alone, without the writes of an entry. */
export const positionOf = ({ epoch, sequence, checksum }: Position): Position => ({ epoch, sequence, checksum });

/** The entries by which the batches lead from `previous` to a step. */
export function entriesOf(
  previous: Position | undefined,
  { epoch, sequence }: Pick<Position, 'epoch' | 'sequence'>,
  batches: readonly Uint8Array[],
): StepEntry[] {
  return batches.map((writes, at) => {
    const entry: StepEntry = { epoch, sequence, checksum: hashOfBatch(writes, previous?.checksum ?? 0), writes };
    if (previous !== undefined) entry.previous = previous;
    if (at < batches.length - 1) entry.continues = true;
    previous = positionOf(entry);
    return entry;
  });
}

/** Whether the entries are a chain with the right checksums. One that replaces all rows has that of its source. */
export const areChained = (entries: readonly StepEntry[]): boolean =>
  entries.every(
    ({ previous, writes, checksum }, at) =>
      (at === 0 || isSamePosition(previous, entries[at - 1])) &&
      (previous === undefined || checksum === hashOfBatch(writes, previous.checksum)),
  );

/** What an entry takes in memory beside its writes. */
const entryBytes = 320;
export const sizeOf = ({ writes }: StepEntry): number => entryBytes + writes.length;

interface Held {
  entry: StepEntry;
  atMs: number;
  /** Size of all entries up to this one. */
  through: number;
}

/** The recent entries of a replica in memory. They have consecutive numbers; `first` is that of the position before. */
export class StepLog {
  #held: Held[] = [];
  #first: number;
  #start: Position | undefined;
  #bytesBefore = 0;

  constructor(first: number, start: Position | undefined) {
    this.#first = first;
    this.#start = start;
  }

  get first(): number {
    return this.#first;
  }

  get last(): number {
    return this.#first + this.#held.length;
  }

  #heldAt(number: number): Held | undefined {
    return number > this.#first ? this.#held[number - this.#first - 1] : undefined;
  }

  entry(number: number): StepEntry | undefined {
    return this.#heldAt(number)?.entry;
  }

  /** When the entry arrived; infinite if there is none. */
  arrivalMs(number: number): number {
    return this.#heldAt(number)?.atMs ?? Number.POSITIVE_INFINITY;
  }

  position(number: number): Position | undefined {
    const entry = this.entry(number);
    return entry === undefined ? this.#start : positionOf(entry);
  }

  /** The number of a position; undefined if the log does not have it. */
  find(position: Position | undefined): number | undefined {
    if (position === undefined) return undefined;
    const held = this.#held;
    let at = partitionPoint(held.length, (each) => compareSteps(held[each]?.entry, position) <= 0);
    for (; at > 0 && compareSteps(held[at - 1]?.entry, position) === 0; at--)
      if (held[at - 1]?.entry.checksum === position.checksum) return this.#first + at;
    return isSamePosition(this.#start, position) ? this.#first : undefined;
  }

  /** The last entry up to `number` that ends a step. */
  wholeUpTo(number: number): number {
    while (this.entry(number)?.continues) number -= 1;
    return number;
  }

  /** Size of the entries after `after`, up to `through`. */
  bytesBetween(after: number, through: number): number {
    const upTo = (number: number): number => this.#heldAt(number)?.through ?? this.#bytesBefore;
    return upTo(through) - upTo(after);
  }

  /** The entries after `after`, up to `through`: at least one, and no more than fit into `bytesMax`. */
  entries(after: number, through: number, bytesMax = Number.POSITIVE_INFINITY): StepEntry[] {
    const entries: StepEntry[] = [];
    for (let number = after + 1; number <= through; number++) {
      if (entries.length > 0 && this.bytesBetween(after, number) > bytesMax) break;
      entries.push(this.entry(number) as StepEntry);
    }
    return entries;
  }

  push(entry: StepEntry, atMs: number): void {
    this.#held.push({ entry, atMs, through: (this.#held.at(-1)?.through ?? this.#bytesBefore) + sizeOf(entry) });
  }

  /** Removes the entries after `number`. */
  truncate(number: number): void {
    this.#held.length = number - this.#first;
  }

  /** Removes the entries up to `number`. */
  forget(number: number): void {
    const last = this.#heldAt(number);
    if (last === undefined) return;
    this.#held = this.#held.slice(number - this.#first);
    this.#first = number;
    this.#start = positionOf(last.entry);
    this.#bytesBefore = last.through;
  }
}

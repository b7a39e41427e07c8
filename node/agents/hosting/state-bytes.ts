import { joined } from '../../lib/text.ts';
import type { StateChange, StatePart } from '../model/state-change.ts';

/**
 * An agent's state as a list of parts that never change. A splice makes a new state that shares the parts it does not
 * touch, so it costs as much as the change and not as the state. It joins neighbours that fit into one part, so there are
 * at most twice as many parts as necessary.
 */
export class StateBytes {
  readonly parts: readonly StatePart[];
  readonly length: number;
  readonly #partBytesMax: number;

  constructor(parts: readonly StatePart[], partBytesMax: number) {
    this.parts = parts;
    this.#partBytesMax = partBytesMax;
    this.length = parts.reduce((sum, part) => sum + part.length, 0);
  }

  /** Makes a state from a copy of the bytes, which may be a view of a larger buffer. */
  static of(bytes: Uint8Array, partBytesMax: number): StateBytes {
    return new StateBytes(cut(bytes, partBytesMax), partBytesMax);
  }

  /** The state after a change, with `chunks` as they are before the inserted bytes. The caller has checked that it fits. */
  splice({ offset, removed, inserted }: StateChange, chunks: readonly StatePart[] = []): StateBytes {
    const max = this.#partBytesMax;
    const [only] = this.parts;
    const length = this.length - removed + inserted.length;
    if (only !== undefined && this.parts.length === 1 && chunks.length === 0 && length > 0 && length <= max) {
      // Most states are that small and change with every task.
      return new StateBytes([joined([only.subarray(0, offset), inserted, only.subarray(offset + removed)])], max);
    }
    const before = [...this.views(0, offset)];
    const after = [...this.views(offset + removed, this.length)];
    if (chunks.length > 0) return new StateBytes([...before, ...chunks, ...cut(inserted, max), ...after], max);
    // The parts at both ends of the change may have been cut. They are joined with it, and so are further ones that fit.
    const touched = [...before.splice(-1), inserted, ...after.splice(0, 1)];
    const fits = (part: StatePart | undefined): boolean =>
      part !== undefined && touched.reduce((sum, each) => sum + each.length, part.length) <= max;
    while (fits(before.at(-1))) touched.unshift(...before.splice(-1));
    while (fits(after[0])) touched.push(...after.splice(0, 1));
    return new StateBytes([...before, ...cut(joined(touched), max), ...after], max);
  }

  /** All bytes, copied into one array. */
  bytes(): Uint8Array {
    return joined(this.parts);
  }

  /** The bytes of a range, as parts and views of parts. */
  *views(from: number, to: number): Generator<Uint8Array> {
    let at = 0;
    for (const part of this.parts) {
      if (at >= to) return;
      const next = at + part.length;
      if (at >= from && next <= to) yield part;
      else if (next > from && from < to) yield part.subarray(Math.max(0, from - at), Math.min(part.length, to - at));
      at = next;
    }
  }
}

/** Cuts bytes into parts of nearly the same size, each with its own copy. */
export function cut(bytes: Uint8Array, partBytesMax: number): StatePart[] {
  const count = Math.ceil(bytes.length / partBytesMax);
  const endOf = (part: number): number => Math.floor((bytes.length * part) / count);
  return Array.from({ length: count }, (_, part) => new Uint8Array(bytes.subarray(endOf(part), endOf(part + 1))));
}

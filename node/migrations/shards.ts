import type { StateChange } from '../agents/model/state-change.ts';
import { joined, noBytes } from '../lib/text.ts';

const partBytes = 128 * 1024;
/** The SHA-256 of the blob, its size, and the index of the part. */
const headerBytes = 32 + 4 + 4;
/** One step converts blobs until it has this many bytes. */
const stepBytes = 4 * 1024 * 1024;

interface EarlierBlob {
  /** Where its records begin in the state. */
  offset: number;
  size: number;
  /** By index. An upload that broke off has left only some. */
  parts: Map<number, Uint8Array>;
}

/**
 * The state of a shard of blobs up to eefb72b7: parts with their headers, those of one blob behind each other in any
 * order. The shard moves the blobs to its rows from the end of the state, so a restart goes on with the rest.
 */
export class EarlierShard {
  readonly #pieces: Uint8Array[] = [];
  /** By hash, in the order of the state. */
  readonly #blobs = new Map<string, EarlierBlob>();
  #length = 0;

  restore(bytes: Uint8Array): void {
    this.#pieces.push(bytes);
  }

  /** Throws `SyntaxError` if the state is not that of a shard. */
  endRestore(): void {
    const state = joined(this.#pieces.splice(0));
    const view = new DataView(state.buffer, state.byteOffset, state.length);
    const malformed = (): SyntaxError => new SyntaxError('the state is not that of a shard of blobs');
    for (let offset = 0; offset < state.length;) {
      const start = offset + headerBytes;
      if (start > state.length) throw malformed();
      const [size, index] = [view.getUint32(start - 8), view.getUint32(start - 4)];
      const end = start + Math.min(partBytes, size - index * partBytes);
      if (end < start || end > state.length) throw malformed();
      const hash = state.subarray(offset, start - 8).toHex();
      this.#blobs.getOrInsert(hash, { offset, size, parts: new Map() }).parts.set(index, state.subarray(start, end));
      offset = end;
    }
    this.#length = state.length;
  }

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** Undefined unless the state has all parts of the blob. */
  get(hash: string): Uint8Array | undefined {
    const blob = this.#blobs.get(hash);
    if (blob === undefined || blob.parts.size < blob.size / partBytes) return undefined;
    return joined([...blob.parts].sort(([a], [b]) => a - b).map(([, part]) => part));
  }

  /** Passes on the last blobs, and returns the change that removes them from the state. */
  take(keep: (hash: string, bytes: Uint8Array) => void): StateChange | undefined {
    const previousLength = this.#length;
    for (const [hash, { offset }] of [...this.#blobs].reverse()) {
      if (previousLength - this.#length >= stepBytes) break;
      const bytes = this.get(hash);
      if (bytes !== undefined) keep(hash, bytes);
      this.#blobs.delete(hash);
      this.#length = offset;
    }
    const removed = previousLength - this.#length;
    return removed === 0 ? undefined : { previousLength, offset: this.#length, removed, inserted: noBytes };
  }
}

import { cut, type StatePart } from '../replication/state-bytes.ts';

/**
 * Collects the chunks that a runner sends ahead of a state or change that is too large for one message. They are kept
 * outside the agent's state, since other steps may be recorded before the report that they belong to arrives.
 */
export class StateChunks {
  readonly #partBytesMax: number;
  #parts: StatePart[] = [];
  #bytes = 0;

  constructor(partBytesMax: number) {
    this.#partBytesMax = partBytesMax;
  }

  /** Returns the bytes of all chunks so far. */
  add(bytes: Uint8Array): number {
    this.#parts.push(...cut(bytes, this.#partBytesMax));
    this.#bytes += bytes.byteLength;
    return this.#bytes;
  }

  /** Removes the chunks and returns them. */
  take(): readonly StatePart[] {
    const parts = this.#parts;
    this.#parts = [];
    this.#bytes = 0;
    return parts;
  }
}

/** The length of all chunks together, in bytes. */
export const lengthOfChunks = (chunks: readonly StatePart[] = []): number =>
  chunks.reduce((sum, { bytes }) => sum + bytes.byteLength, 0);

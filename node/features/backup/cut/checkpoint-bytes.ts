import type { Kept } from '../../../agents/replication/holder.ts';
import { Checkpoint } from '../../../kernel/wire/messages.ts';
import { joined, noBytes } from '../../../lib/text.ts';
import { backupLimits } from '../limits.ts';

const lengthBytes = 4;

/**
 * A checkpoint as bytes that another node reads piece by piece: the length of the results in four bytes, the results as
 * a `Checkpoint` without a state, then the state.
 */
export class CheckpointBytes {
  readonly #step: Kept;
  /** Everything before the state. It is kept only while the checkpoint is being read. */
  #head: Uint8Array | undefined;

  constructor(step: Kept) {
    this.#step = step;
  }

  /** The bytes from `offset` on. Every piece but the last has `pieceBytes`. */
  piece(offset: number): Uint8Array {
    const { state } = this.#step;
    const head = this.#head ?? this.#encodeHead();
    const end = offset + backupLimits.pieceBytes;
    const stateEnd = end - head.byteLength;
    this.#head = stateEnd < state.length ? head : undefined;
    const ofState = stateEnd > 0 ? state.views(Math.max(0, offset - head.byteLength), stateEnd) : [];
    return joined([head.subarray(offset, end), ...ofState]);
  }

  #encodeHead(): Uint8Array {
    const { epoch, sequence, results } = this.#step;
    const bytes = Checkpoint.encode({ epoch, sequence, state: noBytes, results });
    const head = joined([new Uint8Array(lengthBytes), bytes]);
    new DataView(head.buffer).setUint32(0, bytes.byteLength);
    return head;
  }
}

/** Where the results are in the bytes of a checkpoint, read from its first piece. The state follows them. */
export const resultsRangeIn = ({ buffer, byteOffset }: Uint8Array): { from: number; to: number } => ({
  from: lengthBytes,
  to: lengthBytes + new DataView(buffer, byteOffset).getUint32(0),
});

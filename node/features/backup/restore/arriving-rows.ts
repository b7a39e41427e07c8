import { versionIn } from '../../../agents/hosting/agent-state.ts';
import { firstVersion } from '../../../agents/model/mailbox.ts';
import { spaces } from '../../../agents/model/row-spaces.ts';
import { checkMailRow } from '../../../agents/tasks/mail-table.ts';
import { checkResultRow } from '../../../agents/tasks/result-table.ts';
import { hashOfBatch } from '../../../lib/rows/batch.ts';
import { rangeOfPiece, rowsOfPiece } from '../../../lib/rows/piece.ts';
import { allKeys, bytesOfKey, noRows, type RowKey } from '../../../lib/rows/rows.ts';

/** Checks the rows of an agent that come from outside the cluster, one piece after the other, and keeps none of them. */
export class ArrivingRows {
  /** The key at which the next piece begins. */
  next: RowKey = allKeys.from;
  /** Of the rows so far. It does not depend on how they were cut into pieces. */
  checksum = 0;
  /** The version of the code that wrote the state. Known with the last piece. */
  version = firstVersion;
  #hasState = false;

  get isComplete(): boolean {
    return this.next === allKeys.to;
  }

  /** Throws if the piece is not the next one, or if no agent could go on from its rows. */
  add(piece: Uint8Array): void {
    const { from, to } = rangeOfPiece(piece);
    if (from !== this.next) throw new RangeError('a piece of the rows is out of order');
    for (const row of rowsOfPiece(piece)) {
      const { key, value } = row;
      checkResultRow(row);
      checkMailRow(row);
      if (key === spaces.version) this.version = versionIn({ ...noRows, get: () => value });
      this.#hasState ||= key === spaces.state || key === spaces.stateParts;
      this.checksum = hashOfBatch(value, hashOfBatch(bytesOfKey(key), this.checksum));
    }
    this.next = to;
    if (!Number.isSafeInteger(this.version)) throw new RangeError('the version of the code is no number');
    if (this.isComplete && !this.#hasState) throw new RangeError('the rows have no state');
  }
}

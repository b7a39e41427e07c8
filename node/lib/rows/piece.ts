import { BatchReader, BatchWriter, sliceOf } from './batch.ts';
import { allKeys, type KeyRange, type Row, type RowKey, type Rows, type RowWriter } from './rows.ts';

// A piece is a batch that replaces one range of keys: it deletes the range, and then puts its rows in their order. A copy
// between replicas writes the same. Pieces whose ranges follow each other from the first key to the last are all rows.

/** Writes a piece whose rows are a batch of puts already. */
export function pieceOf(range: KeyRange, puts: Uint8Array): Uint8Array {
  const writer = new BatchWriter(puts.length + range.from.length + range.to.length + 32);
  writer.deleteRange(range);
  writer.append(puts);
  return writer.take();
}

/** The rows from the key `from` on, until they have `bytesWanted` bytes. */
export function pieceAt(rows: Rows, from: RowKey, bytesWanted: number): Uint8Array {
  const { puts, to } = sliceOf(rows, { from, to: allKeys.to }, bytesWanted);
  return pieceOf({ from, to }, puts);
}

/** All rows, in at least one piece. */
export function* piecesOf(rows: Rows, bytesWanted: number): Generator<Uint8Array, void> {
  for (let from = allKeys.from; from < allKeys.to;) {
    const piece = pieceAt(rows, from, bytesWanted);
    from = rangeOfPiece(piece).to;
    yield piece;
  }
}

function malformed(): never {
  throw new RangeError('the bytes are no piece of rows');
}

const refusing: RowWriter = { put: malformed, delete: malformed, deleteRange: malformed };

function readRange(reader: BatchReader): KeyRange {
  let range: KeyRange | undefined;
  if (reader.next()) reader.applyTo({ ...refusing, deleteRange: (found) => void (range = found) });
  return range !== undefined && range.from < range.to && range.to <= allKeys.to ? range : malformed();
}

/** Reads only the beginning. Throws `RangeError` if that is not a piece's. */
export const rangeOfPiece = (piece: Uint8Array): KeyRange => readRange(new BatchReader(piece));

/** The values are views of the piece. Throws `RangeError` if the bytes are no piece. */
export function rowsOfPiece(piece: Uint8Array): Row[] {
  const reader = new BatchReader(piece);
  const { from, to } = readRange(reader);
  const rows: Row[] = [];
  const put: RowWriter['put'] = (key, value) => {
    const last = rows.at(-1);
    if (key >= to || (last === undefined ? key < from : key <= last.key)) malformed();
    rows.push({ key, value });
  };
  for (const writer = { ...refusing, put }; reader.next();) reader.applyTo(writer);
  return rows;
}

/** The piece with other values. A row for which `change` returns undefined is left out. */
export function mapPiece(piece: Uint8Array, change: (row: Row) => Uint8Array | undefined): Uint8Array {
  const writer = new BatchWriter(piece.length + 32);
  writer.deleteRange(rangeOfPiece(piece));
  for (const row of rowsOfPiece(piece)) {
    const value = change(row);
    if (value !== undefined) writer.put(row.key, value);
  }
  return writer.take();
}

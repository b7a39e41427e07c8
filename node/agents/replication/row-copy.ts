import type { Context } from '../../kernel/interface/context.ts';
import { subjects } from '../../kernel/wire/large-messages.ts';
import type { MessageOf, NodeId, Position } from '../../kernel/wire/message.ts';
import { BatchWriter, digestOf, sliceOf } from '../../lib/rows/batch.ts';
import {
  allKeys,
  bytesOfKey,
  type KeyRange,
  keyOfBytes,
  type RowKey,
  type Rows,
  unlessDamaged,
} from '../../lib/rows/rows.ts';
import { joined, noBytes } from '../../lib/text.ts';
import type { Replica, RowImport } from './replica.ts';
import { isSamePosition, positionOf } from './step-log.ts';

type Fetch = MessageOf<'stateFetch'>;
type Piece = MessageOf<'statePiece'>;

/** A piece's worth of rows is compared in this many ranges, so that one changed row does not send all of them. */
const rangesPerPiece = 8;
const rangesMax = 2 * rangesPerPiece;
/** A request covers no further range once its rows have the size of this many pieces. */
const readPiecesMax = 4;

export interface RowCopyInit {
  /** The replica whose rows are replaced. */
  into: Replica;
  source: NodeId;
  /** The name of the source's replica. */
  agent: string;
  /** The source refuses once it is sealed at a higher epoch. */
  epoch: number;
  /** Copies the source's log as well: its committed steps, or all. The copy then cannot be told from a committed one. */
  upTo?: 'committed' | 'tip';
  /** Rows that nobody will read here. The copy has any of them, or none. */
  without?: KeyRange;
  /** Gives the copy a position of its own, if it begins another history. */
  rename?: (position: Position) => Position;
  /** Called once, unless `end` comes first. A complete copy has a step of the source, and no log. */
  done(isComplete: boolean): void;
}

/** How a copy reaches its source, which may be this node. */
export interface CopyLink {
  /** Sends a request, whose answer goes to `copy.onPiece`. Returns its `round`. */
  fetch(copy: RowCopy, source: NodeId, request: Omit<Fetch, 'round'>, round?: number): number;
  onEnded(copy: RowCopy): void;
}

/**
 * Copies the rows of another replica in the order of their keys, while its agent goes on. Each request has digests of
 * the next ranges that are here, and the source sends only those that differ. So a copy resumes, repairs damage and
 * catches up at the cost of reading. Each piece also has the steps that the source has folded since the last one, so
 * the rows before the cursor are always those of one position, and the source keeps nothing for the copy.
 *
 * A replica that is overwritten is of no use until the copy ends, and the source may turn out to be damaged. So a replica
 * with a step keeps the pieces in memory for as long as they are few. One that differs by more is so far behind that
 * a majority has later steps without it.
 */
export class RowCopy {
  readonly init: RowCopyInit;
  readonly #context: Context;
  readonly #link: CopyLink;
  /** The overwriting of the replica, or the step that it keeps for now with the pieces so far. */
  #target: RowImport | { step: Position; pieces: Uint8Array[]; bytes: number };
  #cursor: RowKey = '';
  #position: Position | undefined;
  /** The number of ranges in the next request: few while most differ, since the source stops after a piece. */
  #ranges = rangesPerPiece;
  #request: { body: Omit<Fetch, 'round'>; round: number; sentMs: number; sinceMs: number; bytes: number[] } | undefined;
  #copiedBytes = 0;
  #isOver = false;

  constructor(context: Context, link: CopyLink, init: RowCopyInit) {
    this.init = init;
    this.#context = context;
    this.#link = link;
    const { into, upTo } = init;
    const step = upTo === undefined && !into.needsCopy ? into.tip : undefined;
    this.#target = step === undefined ? into.beginImport(() => this.#ask()) : { step, pieces: [], bytes: 0 };
    if (step !== undefined) context.out.complete(() => this.#ask());
  }

  /** Whether something else has replaced the replica's log. */
  get #isVoid(): boolean {
    const target = this.#target;
    return 'step' in target ? !isSamePosition(this.init.into.tip, target.step) : target.isVoid();
  }

  /** Overwrites the replica from now on, beginning with the pieces so far. */
  #overwrite(): RowImport {
    const target = this.#target;
    if (!('step' in target)) return target;
    const overwriting = this.init.into.beginImport(() => {});
    this.#target = overwriting;
    if (target.bytes > 0) overwriting.write(joined(target.pieces), () => {});
    return overwriting;
  }

  /** About the size of the rows before the cursor. */
  get copiedBytes(): number {
    return this.#copiedBytes;
  }

  /** The time for which the source has left the request without an answer or a fragment of it, ms. */
  get silentMs(): number {
    const { nowMs, out } = this.#context;
    const request = this.#request;
    if (request === undefined) return 0;
    return nowMs - Math.max(request.sinceMs, out.transfers.movedMs(this.init.source, subjects.piece(request.round)));
  }

  #ask(): void {
    if (this.#isOver) return;
    const { agent, epoch, source, upTo, without } = this.init;
    const { nowMs, settings } = this.#context;
    const target = this.#target;
    if (this.#isVoid) return this.#finish(false);
    const rows = 'step' in target ? this.init.into.rowsAt(target.step) : target.rows();
    // The replica has turned out to be damaged, so it has nothing to lose.
    if (rows === undefined) return this.#overwrite().write(noBytes, () => this.#ask());
    const ranges: Fetch['ranges'] = [];
    const bytes: number[] = [];
    const to = without !== undefined && this.#cursor < without.from ? without.from : allKeys.to;
    // A range has at least one row, however large, and all are read in this turn.
    let leftBytes = readPiecesMax * settings.copyPieceBytes;
    for (let from = this.#cursor; from < to && ranges.length < this.#ranges && leftBytes > 0;) {
      const slice = unlessDamaged(() => sliceOf(rows, { from, to }, settings.copyPieceBytes / rangesPerPiece));
      from = slice?.to ?? to;
      ranges.push({ to: bytesOfKey(from), ...(slice && { digest: digestOf(slice.puts) }) });
      bytes.push(slice?.puts.length ?? 0);
      leftBytes -= slice?.puts.length ?? 0;
    }
    const position = this.#position;
    const body = {
      agent,
      epoch,
      from: bytesOfKey(this.#cursor),
      ranges,
      ...(position && { position }),
      ...(upTo && { upTo }),
    };
    this.#request = { body, bytes, sentMs: nowMs, sinceMs: nowMs, round: this.#link.fetch(this, source, body) };
  }

  onPiece(from: NodeId, { round, position, to, writes }: Piece): void {
    const request = this.#request;
    if (this.#isOver || request?.round !== round || from !== this.init.source) return;
    this.#request = undefined;
    if (position === undefined || this.#isVoid) return this.#finish(false);
    const cursor = keyOfBytes(to);
    const compared = request.body.ranges.filter((range) => keyOfBytes(range.to) <= cursor).length;
    const comparedBytes = request.bytes.slice(0, compared).reduce((sum, bytes) => sum + bytes, 0);
    this.#copiedBytes = cursor === '' ? 0 : this.#copiedBytes + Math.max(comparedBytes, writes.length);
    this.#ranges = Math.min(rangesMax, 2 * compared + 1);
    this.#cursor = cursor === this.init.without?.from ? this.init.without.to : cursor;
    this.#position = cursor === '' ? undefined : position;
    // A new pass compares the replica's own rows again, and would not undo what the kept pieces change where those match.
    if (cursor === '' && 'step' in this.#target) this.#target = { step: this.#target.step, pieces: [], bytes: 0 };
    if (cursor === allKeys.to)
      this.#overwrite().finish(writes, this.init.rename?.(position) ?? position, () => this.#finish(true));
    else if (writes.length === 0 || this.#keepsInMemory(writes)) this.#ask();
    else this.#overwrite().write(writes, () => this.#ask());
  }

  #keepsInMemory(writes: Uint8Array): boolean {
    const target = this.#target;
    if (!('step' in target) || target.bytes + writes.length > this.#context.settings.keptStepsBytesMax) return false;
    target.pieces.push(writes);
    target.bytes += writes.length;
    return true;
  }

  tick(): void {
    const { nowMs, settings } = this.#context;
    const request = this.#request;
    if (this.#isVoid && this.#cursor !== allKeys.to) return this.#finish(false);
    if (request === undefined) return;
    if (this.silentMs >= settings.copyIdleMs) return this.#finish(false);
    request.sinceMs = nowMs - this.silentMs;
    if (nowMs - Math.max(request.sentMs, request.sinceMs) < settings.holderRetryMs) return;
    request.sentMs = nowMs;
    this.#link.fetch(this, this.init.source, request.body, request.round);
  }

  #finish(isComplete: boolean): void {
    if (this.#isOver) return;
    this.end();
    this.init.done(isComplete);
  }

  /** A replica that is partly overwritten stays incomplete. What it has makes the next copy cheaper. */
  end(): void {
    this.#isOver = true;
    this.#link.onEnded(this);
  }
}

/** The answer of the source. `replica` is undefined if it has none, or refuses the epoch. */
export function pieceFor(request: Fetch, replica: Replica | undefined, pieceBytes: number): Piece {
  const { round, upTo } = request;
  const none = { round, to: noBytes, writes: noBytes };
  const table =
    upTo === undefined
      ? replica?.tableSince(request.position, pieceBytes)
      : replica?.rowsSince(request.position, pieceBytes, upTo === 'tip' ? replica.tip : replica.committed);
  if (table === undefined) return none;
  const { position, entries, rows } = table;
  // The log no longer leads from the copied rows to the table, so the copy begins again and compares them.
  if (entries === undefined && request.from.length > 0) return { ...none, position };
  const writes = new BatchWriter();
  for (const entry of entries ?? []) writes.append(entry.writes);
  const last = entries?.at(-1);
  if (last !== undefined && !isSamePosition(last, position))
    return { round, position: positionOf(last), to: request.from, writes: writes.take() };
  const to = unlessDamaged(() => writeDifferences(rows, request, writes, writes.length + pieceBytes));
  return to === undefined ? none : { round, position, to: bytesOfKey(to), writes: writes.take() };
}

/** Writes the ranges that differ until the batch has `bytesWanted`. Returns the key up to which it got. */
function writeDifferences(rows: Rows, request: Fetch, writes: BatchWriter, bytesWanted: number): RowKey {
  let from = keyOfBytes(request.from);
  for (const range of request.ranges) {
    const end = keyOfBytes(range.to);
    const { puts, to } = sliceOf(rows, { from, to: end }, bytesWanted - writes.length);
    if (to !== end || digestOf(puts) !== range.digest) {
      writes.deleteRange({ from, to });
      writes.append(puts);
    }
    from = to;
    if (to !== end || writes.length >= bytesWanted) break;
  }
  return from;
}

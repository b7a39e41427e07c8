import type { Context } from '../../kernel/interface/context.ts';
import type { Write } from '../../kernel/interface/effect.ts';
import type { TableWrite, TableWritten } from '../../kernel/interface/row-store.ts';
import { keys } from '../../kernel/log/records.ts';
import type { LogState, Position, StepEntry } from '../../kernel/wire/message.ts';
import { StepEntry as EntryCodec, ReplicaHead } from '../../kernel/wire/messages.ts';
import { applyBatch, BatchWriter, sliceOf } from '../../lib/rows/batch.ts';
import { Overlay } from '../../lib/rows/overlay.ts';
import { allKeys, type KeyRange, type Row, type RowKey, type Rows, RowsDamaged } from '../../lib/rows/rows.ts';
import { joined } from '../../lib/text.ts';
import { isBranch } from '../model/branch.ts';
import { isSlowToCopy, waitForReplicaMs } from '../model/copy-cost.ts';
import type { RestoredReplica } from './restored.ts';
import type { RowQueue } from './row-queue.ts';
import { compareSteps, isSamePosition, positionOf, StepLog } from './step-log.ts';

/** The rows of a replica as of one step, whatever follows. Reading may throw `RowsDamaged`. */
export interface PinnedRows {
  readonly position: Position;
  readonly rows: Rows;
  /** About the size of the rows. */
  readonly bytes: number;
  /** Has to be called: until then, the disk keeps all that later steps replace. */
  release(): void;
}

/** What all replicas of a node share. */
export interface ReplicaParts {
  readonly context: Context;
  readonly queue: RowQueue;
  /** The log of the replica has changed, or the part of it that is committed. */
  onChanged(replica: Replica): void;
  onDamaged(replica: Replica, why: string): void;
}

/** The instance that reads a replica and appends to it. It is told once, at once, and must not act in that call. */
export type OnLost = (cause: 'damaged' | 'replaced') => void;

/** Size of the entries in one message, in units of `stateChunkBytes`. */
export const chunksPerMessage = 4;
const tableLost = 'its table of rows is missing, or is not the one that was written';

/**
 * One agent's data on this node: a table of rows, and a log of the steps since. Only committed steps are folded into the
 * table, so a tail that a failed host left behind can be dropped. Reads see the last whole step of the log.
 *
 * The numbers of the log are ordered: `first <= folded <= folding <= committed <= last`. Entries after `folded` are
 * records on disk. Earlier ones stay in memory for a while, for replicas that lag.
 */
export class Replica implements Rows {
  readonly agent: string;
  /** Every lower epoch is refused. */
  sealedEpoch = 0;
  /** Log index of the agent's creation; undefined when unknown. */
  created: number | undefined;
  readonly #parts: ReplicaParts;
  #log = new StepLog(0, undefined);
  #folded = 0;
  #folding = 0;
  #committed = 0;
  /** See `ReplicaHead`. */
  #promised: Position | undefined;
  #isIncomplete = false;
  #tableBytes = 0;
  /** When a copy last asked for the entries since its previous piece. */
  #copiedFromMs = Number.NEGATIVE_INFINITY;
  /** The table with the entries up to `through` over it; made on demand, since most replicas are never read. */
  #view: { rows: Overlay; through: number } | undefined;
  #onLost: OnLost | undefined;

  constructor(agent: string, parts: ReplicaParts) {
    this.agent = agent;
    this.#parts = parts;
  }

  /** Takes up what the disk has. The table may be ahead of the head's `start`, if the node ended right after a fold. */
  restore({ head, entries, first }: RestoredReplica): void {
    const { context, queue } = this.#parts;
    this.sealedEpoch = head.sealedEpoch;
    this.created = head.created;
    this.#promised = head.promised;
    this.#isIncomplete = head.isIncomplete === true;
    this.#begin(first, head.start);
    for (const entry of entries) this.#log.push(entry, context.nowMs);
    const table = queue.store.head(this.agent);
    this.#tableBytes = table?.bytes ?? 0;
    if (head.start === undefined || this.#isIncomplete) return;
    const folded = this.#log.find(table?.position);
    if (folded === undefined) return this.markDamaged(tableLost);
    this.#folding = this.#committed = folded;
    if (folded > first) context.out.persist(this.#onFolded());
  }

  // ---- where the replica is ----

  /** The last whole step of the log. */
  get tip(): Position | undefined {
    return this.#log.position(this.#log.wholeUpTo(this.#log.last));
  }

  /** The newest step that this replica may have confirmed to a host, even if it no longer has it. */
  get kept(): Position | undefined {
    const { tip } = this;
    return compareSteps(tip, this.#promised) >= 0 ? tip : this.#promised;
  }

  /** Whether the replica has the rows of `kept`. If not, it counts for no acknowledgement and supplies no recovery. */
  get isComplete(): boolean {
    return !this.#isIncomplete && compareSteps(this.tip, this.#promised) >= 0;
  }

  /** Whether only a copy makes the rows readable. */
  get needsCopy(): boolean {
    return this.#isIncomplete;
  }

  get committed(): Position | undefined {
    return this.#log.position(this.#committed);
  }

  /** The committed position before the first entry in memory. */
  get start(): Position | undefined {
    return this.#log.position(this.#log.first);
  }

  /** Where another node's entries would have to begin. */
  get logState(): LogState {
    const end = this.#isIncomplete ? undefined : this.#log.position(this.#log.last);
    const { committed } = this;
    return end === undefined ? {} : committed === undefined ? { end } : { end, committed };
  }

  /** About the size of the rows. */
  get bytes(): number {
    const log = this.#log;
    return (
      (log.position(this.#folded) === undefined && !this.#isIncomplete ? 0 : this.#tableBytes) +
      log.bytesBetween(this.#folded, log.last)
    );
  }

  get uncommittedBytes(): number {
    return this.#log.bytesBetween(this.#committed, this.#log.last);
  }

  /** Size of the committed entries that the table lacks. */
  get unfoldedBytes(): number {
    return this.#isIncomplete ? 0 : this.#log.bytesBetween(this.#folded, this.#committed);
  }

  /** Size of the entries that are only kept for other replicas. */
  get keptBytes(): number {
    return this.#log.bytesBetween(this.#log.first, this.#folded);
  }

  /** Whether nothing is left to fold or to forget until the log changes. */
  get isAtRest(): boolean {
    return this.unfoldedBytes === 0 && this.keptBytes === 0;
  }

  /** Whether a long copy follows this log. It begins again if the entries since its last piece are forgotten. */
  get feedsLongCopy(): boolean {
    const { nowMs, settings } = this.#parts.context;
    return isSlowToCopy(this.#tableBytes, settings) && nowMs - this.#copiedFromMs < settings.copyIdleMs;
  }

  // ---- reading ----

  get(key: RowKey): Uint8Array | undefined {
    try {
      return this.#rows().get(key);
    } catch (error) {
      throw this.#noted(error);
    }
  }

  scan(range: KeyRange, reverse?: boolean): IteratorObject<Row, void> {
    return this.#watched(() => this.#rows().scan(range, reverse));
  }

  *#watched(scan: () => Iterable<Row>): Generator<Row, void> {
    try {
      yield* scan();
    } catch (error) {
      throw this.#noted(error);
    }
  }

  #noted(error: unknown): unknown {
    if (error instanceof RowsDamaged) this.markDamaged(error.message);
    return error;
  }

  #rows(): Rows {
    // An instance reads too often for that. Its table is checked when it attaches, and by each fold.
    if (this.#onLost === undefined) this.#checkTable();
    if (this.#isIncomplete) throw new RowsDamaged(`the rows of ${this.agent} on this node are incomplete`);
    const view = (this.#view ??= { rows: this.#over(this.#table(), this.#folded), through: this.#folded });
    const through = this.#log.wholeUpTo(this.#log.last);
    for (; view.through < through; view.through++)
      applyBatch((this.#log.entry(view.through + 1) as StepEntry).writes, view.rows);
    return view.rows;
  }

  /** The pages of an older table have the right checksums, so only its head tells that the disk has gone back. */
  #checkTable(): void {
    if (this.#isIncomplete || this.#log.position(this.#folded) === undefined) return;
    const number = this.#log.find(this.#parts.queue.store.head(this.agent)?.position);
    if (number === undefined || number < this.#folded) this.markDamaged(tableLost);
  }

  #table(): Rows {
    return this.#parts.queue.store.rows(this.agent);
  }

  /** The table may have entries beyond `folded` already. The overlay hides the difference, if it has them as well. */
  #over(table: Rows, through: number): Overlay {
    const rows = new Overlay(table);
    if (this.#log.position(this.#folded) === undefined) rows.deleteRange(allKeys);
    for (const { writes } of this.#log.entries(this.#folded, through)) applyBatch(writes, rows);
    return rows;
  }

  #readable(position: Position | undefined): number | undefined {
    if (position !== undefined) this.#checkTable();
    const number = this.#isIncomplete ? undefined : this.#log.find(position);
    return number !== undefined && number >= this.#folding ? number : undefined;
  }

  /** The rows at a recent position, for this turn; undefined if they are not here. */
  rowsAt(position: Position | undefined): Rows | undefined {
    const number = this.#readable(position);
    return number === undefined ? undefined : this.#watching(this.#over(this.#table(), number));
  }

  /** Like `rowsAt`, for any time. */
  pin(position = this.tip): PinnedRows | undefined {
    const number = this.#readable(position);
    if (position === undefined || number === undefined) return undefined;
    const { snapshot, release } = this.#parts.queue.snapshot();
    const rows = this.#watching(this.#over(snapshot.rows(this.agent), number));
    return { position: positionOf(position), rows, bytes: this.bytes, release };
  }

  /** Rows whose damage is noted as that of this replica, unless it has been replaced meanwhile. */
  #watching(rows: Rows): Rows {
    const log = this.#log;
    const scan: Rows['scan'] = (range, reverse) =>
      log === this.#log ? this.#watched(() => rows.scan(range, reverse)) : rows.scan(range, reverse);
    return { scan, get: (key) => scan({ from: key, to: `${key}\0` }).next().value?.value };
  }

  /** Makes the caller the one reader that relies on the log changing only by `append`. */
  attach(onLost: OnLost | undefined): void {
    this.#onLost = onLost;
    this.#checkTable();
  }

  detach(onLost: OnLost): void {
    if (this.#onLost === onLost) this.#onLost = undefined;
  }

  #lose(cause: Parameters<OnLost>[0]): void {
    const onLost = this.#onLost;
    this.#onLost = undefined;
    onLost?.(cause);
  }

  // ---- what other replicas get ----

  /**
   * The next entries for a replica that is at `other`; undefined if it needs a copy. Small rows come as one entry that
   * replaces everything, which is atomic and takes one round trip.
   */
  entriesFor(other: LogState): StepEntry[] | undefined {
    const log = this.#log;
    const bytesMax = chunksPerMessage * this.#parts.context.settings.stateChunkBytes;
    const through = log.wholeUpTo(log.last);
    const common = log.find(other.end) ?? log.find(other.committed);
    if (common !== undefined) return log.entries(common, through, bytesMax);
    const isFromNothing = log.position(log.first) === undefined && through > log.first;
    const whole = isFromNothing && through === log.first + 1 ? undefined : this.#asOneEntry(bytesMax);
    return whole ?? (isFromNothing ? log.entries(log.first, through, bytesMax) : undefined);
  }

  #asOneEntry(bytesMax: number): StepEntry[] | undefined {
    const { tip } = this;
    if (tip === undefined || this.#isIncomplete) return undefined;
    if (this.#log.position(this.#folded) !== undefined && this.#tableBytes > 2 * bytesMax) return undefined;
    try {
      const { puts, to } = sliceOf(this, allKeys, bytesMax);
      if (to !== allKeys.to || puts.length > bytesMax) return undefined;
      const writes = new BatchWriter(puts.length + 32);
      writes.deleteRange(allKeys);
      writes.append(puts);
      return [{ ...tip, writes: writes.take() }];
    } catch (error) {
      if (error instanceof RowsDamaged) return undefined;
      throw error;
    }
  }

  /** The table as it is on disk now, with the entries that lead there from an earlier position, if the log has them. */
  tableSince(earlier: Position | undefined, bytesMax: number) {
    const position = this.#parts.queue.store.head(this.agent)?.position;
    const through = this.#isIncomplete ? undefined : this.#log.find(position);
    if (this.#isIncomplete || this.#log.position(this.#folded) === undefined) return undefined;
    if (position === undefined || through === undefined || through < this.#folded) return this.markDamaged(tableLost);
    return { position, entries: this.#entriesSince(earlier, through, bytesMax), rows: this.#watching(this.#table()) };
  }

  /** Like `tableSince`, for the rows at a recent position. */
  rowsSince(earlier: Position | undefined, bytesMax: number, position: Position | undefined) {
    const through = this.#readable(position);
    const rows = this.rowsAt(position);
    if (position === undefined || through === undefined || rows === undefined) return undefined;
    return { position, entries: this.#entriesSince(earlier, through, bytesMax), rows };
  }

  #entriesSince(earlier: Position | undefined, through: number, bytesMax: number): StepEntry[] | undefined {
    this.#copiedFromMs = this.#parts.context.nowMs;
    const after = this.#log.find(earlier);
    return after === undefined || after > through ? undefined : this.#log.entries(after, through, bytesMax);
  }

  // ---- changing the log ----

  /** Appends the entries of this node's own instance, which continue the last whole step. */
  append(entries: readonly StepEntry[]): Write[] {
    const writes =
      entries[0]?.previous === undefined ? this.#reset(undefined) : this.#truncate(this.#log.wholeUpTo(this.#log.last));
    for (const entry of entries) writes.push(this.#push(entry));
    return this.#withSeal(entries, writes);
  }

  /**
   * Takes entries from another node, as a follower in Raft does: those that are here are skipped, and a tail that
   * contradicts them is dropped. Undefined if they do not connect to the log.
   */
  accept(entries: readonly StepEntry[]): Write[] | undefined {
    const [first] = entries;
    if (first === undefined) return [];
    const has = (position: Position | undefined) => (this.#isIncomplete ? undefined : this.#log.find(position));
    const known = entries.findLastIndex((entry) => has(entry) !== undefined);
    const fresh = entries.slice(known + 1);
    const [next] = fresh;
    if (next === undefined) return [];
    const after = has(next.previous);
    // Only an operator's acceptance of a loss abandons committed steps. The table may have them, and needs a copy.
    const connects = after !== undefined && after >= this.#committed;
    if (!connects && first.previous !== undefined) return undefined;
    this.#lose('replaced');
    const writes = connects ? this.#truncate(after) : this.#reset(undefined);
    for (const entry of connects ? fresh : entries) writes.push(this.#push(entry));
    return this.#withSeal(fresh, writes);
  }

  #withSeal(entries: readonly StepEntry[], writes: Write[]): Write[] {
    const epoch = entries.at(-1)?.epoch ?? 0;
    if (epoch > this.sealedEpoch) writes.push(this.seal(epoch));
    this.#parts.onChanged(this);
    return writes;
  }

  #push(entry: StepEntry): Write {
    this.#log.push(entry, this.#parts.context.nowMs);
    return { key: keys.step(this.agent, this.#log.last), value: EntryCodec.encode(entry) };
  }

  #truncate(after: number): Write[] {
    if (after === this.#log.last) return [];
    const writes = this.#deletions(after, this.#log.last);
    this.#log.truncate(after);
    this.#view = undefined;
    return writes;
  }

  #deletions(after: number, through: number): Write[] {
    return Array.from({ length: through - after }, (_, at) => ({
      key: keys.step(this.agent, after + at + 1),
      value: undefined,
    }));
  }

  #begin(first: number, start: Position | undefined): void {
    this.#log = new StepLog(first, start);
    this.#folded = this.#folding = this.#committed = first;
    this.#view = undefined;
  }

  /** Gives up the log, and remembers how far it was. */
  #reset(start: Position | undefined, isIncomplete = false): Write[] {
    const writes = this.#deletions(this.#folded, this.#log.last);
    this.#promised = this.kept;
    this.#isIncomplete = isIncomplete;
    this.#begin(this.#log.last, start);
    return [...writes, this.head()];
  }

  seal(epoch: number): Write {
    this.sealedEpoch = Math.max(this.sealedEpoch, epoch);
    return this.head();
  }

  head(): Write {
    const head: ReplicaHead = { sealedEpoch: this.sealedEpoch };
    const start = this.#log.position(this.#folded);
    if (start !== undefined) head.start = start;
    if (this.#promised !== undefined && compareSteps(this.#promised, start) > 0) head.promised = this.#promised;
    if (this.#isIncomplete) head.isIncomplete = true;
    if (this.created !== undefined) head.created = this.created;
    return { key: keys.replica(this.agent), value: ReplicaHead.encode(head) };
  }

  /** Notes that every later host continues from this position or a later one. One that the log lacks is ignored. */
  commit(position: Position | undefined): void {
    this.#commit(this.#log.find(position));
  }

  /**
   * Takes the `start` of another replica's log as committed. Returns true if that is news, so that the other one can
   * continue this log from there.
   */
  learnStart(start: Position | undefined): boolean {
    const before = this.#committed;
    if (!this.#isIncomplete) this.commit(start);
    return this.#committed > before;
  }

  /** Like `commit`, for the entries up to a step of the epoch in which the log ends. */
  commitStep(step: Position): void {
    let number = this.#committed;
    while (number < this.#log.last && compareSteps(this.#log.entry(number + 1), step) <= 0) number += 1;
    this.#commit(number);
  }

  #commit(number: number | undefined): void {
    const whole = number === undefined ? 0 : this.#log.wholeUpTo(number);
    if (whole <= this.#committed) return;
    this.#committed = whole;
    this.#parts.onChanged(this);
  }

  // ---- folding ----

  /** Whether the committed entries are large or old enough to be worth a write. */
  get isFoldDue(): boolean {
    const { nowMs, settings } = this.#parts.context;
    if (this.unfoldedBytes === 0) return false;
    return (
      this.unfoldedBytes >= settings.foldBytes || nowMs - this.#log.arrivalMs(this.#folded + 1) >= settings.foldAfterMs
    );
  }

  /** Begins to fold all committed entries. `done` returns the records to write when the table has them. */
  fold(): { write: TableWrite; done(table: TableWritten): Write[] } {
    const log = this.#log;
    const batches = log.entries(this.#folded, this.#committed).map(({ writes }) => writes);
    this.#folding = this.#committed;
    const done = ({ bytes, isDamaged }: TableWritten): Write[] => {
      if (this.#log !== log) return [];
      this.#tableBytes = bytes;
      if (isDamaged) this.markDamaged('a write met rows that are not what was written');
      return this.#onFolded();
    };
    return {
      write: { table: this.agent, batches, position: log.position(this.#folding), follows: log.position(this.#folded) },
      done,
    };
  }

  #onFolded(): Write[] {
    const writes = this.#deletions(this.#folded, this.#folding);
    this.#folded = this.#folding;
    this.#view = undefined;
    this.#parts.onChanged(this);
    return [...writes, this.head()];
  }

  /** Forgets the folded entries that are old, and the oldest beyond `bytesMax`. */
  forget(bytesMax: number): void {
    const { nowMs, settings } = this.#parts.context;
    const log = this.#log;
    // A replica that returns while the leader waits for it then needs no comparison of all rows.
    const keptMs = settings.keptStepsMsMax + waitForReplicaMs(this.#tableBytes, settings);
    const isSpare = (number: number): boolean =>
      log.bytesBetween(number - 1, this.#folded) > bytesMax || nowMs - log.arrivalMs(number) >= keptMs;
    let number = log.first;
    while (number < this.#folded && isSpare(number + 1)) number += 1;
    // A position within a step is no place for another replica's log to begin.
    while (log.entry(number)?.continues) number += 1;
    log.forget(number);
    if (this.keptBytes === 0 && this.#folded === log.last) this.#view = undefined;
  }

  // ---- replacing the rows ----

  /** The log stays, since a recovery may need its entries. */
  markDamaged(why: string): undefined {
    if (this.#isIncomplete) return;
    this.#isIncomplete = true;
    this.#view = undefined;
    this.#lose('damaged');
    this.#parts.context.out.persist([this.head()]);
    this.#parts.onDamaged(this, why);
  }

  /**
   * Begins to overwrite the table, which first gets the rows of the last step. Until `finish`, the replica is incomplete.
   * `ready` is called when no earlier write changes the table any more. The import is void, and calls nothing more, once
   * anything else replaces the log.
   */
  beginImport(ready: () => void): RowImport {
    const { context, queue } = this.#parts;
    const unfolded = this.#log.entries(this.#folded, this.#log.wholeUpTo(this.#log.last));
    this.#lose('replaced');
    context.out.persist(this.#reset(undefined, true));
    const log = this.#log;
    const write = (batch: Uint8Array, position: Position | undefined, done: () => void): void => {
      if (this.#log !== log) return;
      queue.write([{ table: this.agent, batches: [batch], position }], ([table]) => {
        if (this.#log !== log) return;
        this.#tableBytes = table?.bytes ?? 0;
        done();
      });
    };
    write(joined(unfolded.map(({ writes }) => writes)), undefined, ready);
    return {
      isVoid: () => this.#log !== log,
      rows: () => this.#table(),
      write: (batch, done) => write(batch, undefined, done),
      finish: (batch, position, done) =>
        write(batch, position, () => {
          this.sealedEpoch = Math.max(this.sealedEpoch, position.epoch);
          context.out.persist(this.#reset(position), done, isBranch(this.agent));
        }),
    };
  }

  /** Deletes the rows and the log. Of the promises only the seal stays, and with `isGone` not even that. */
  drop(isGone: boolean): void {
    const { context, queue } = this.#parts;
    this.#lose('replaced');
    const writes = this.#reset(undefined).slice(0, -1);
    this.#promised = undefined;
    this.#tableBytes = 0;
    this.created = undefined;
    context.out.persist([...writes, isGone ? { key: keys.replica(this.agent), value: undefined } : this.head()]);
    queue.write([{ table: this.agent, batches: undefined, position: undefined }]);
  }

  /** Deletes the rows and the log, and keeps all promises: no recovery takes this for a replica that never had them. */
  discard(): void {
    const { context, queue } = this.#parts;
    this.#lose('replaced');
    this.#tableBytes = 0;
    context.out.persist(this.#reset(undefined));
    queue.write([{ table: this.agent, batches: undefined, position: undefined }]);
  }

  has(position: Position): boolean {
    return this.#log.find(position) !== undefined;
  }

  /** Whether the log ends exactly there. */
  endsAt(position: Position | undefined): boolean {
    return isSamePosition(this.logState.end, position);
  }
}

/** Writes rows straight into a replica's table. Each `done` is called when its batch is durable. */
export interface RowImport {
  isVoid(): boolean;
  /** The table with all batches that are done. Reading may throw `RowsDamaged`. */
  rows(): Rows;
  write(batch: Uint8Array, done: () => void): void;
  /** After this batch, every range of keys has been deleted once or compared, and the rows are those of `position`. */
  finish(batch: Uint8Array, position: Position, done: () => void): void;
}

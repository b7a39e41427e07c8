import type { Context } from '../../kernel/interface/context.ts';
import type { TaskResult } from '../../kernel/wire/message.ts';
import { TaskResult as ResultCodec } from '../../kernel/wire/messages.ts';
import {
  after,
  type KeyRange,
  prefixed,
  type Row,
  type RowKey,
  type Rows,
  type WritableRows,
} from '../../lib/rows/rows.ts';
import { extending, partsOf, tuple } from '../../lib/rows/tuple.ts';
import { fromBytes, jsonBytes, noBytes } from '../../lib/text.ts';
import { isTimedId, timedIdLength, timeOfId } from '../../lib/timed-id.ts';
import { spaces } from '../model/row-spaces.ts';
import { isFlush, kindOf, type MessageName } from '../model/task.ts';
import { checkStagedRow, StagedResults } from './staged-results.ts';

/** Whether the task is over: done, refused, or cancelled. Otherwise it was started without an outcome, or is dead-lettered. */
export const isOver = (result: TaskResult): boolean => result.tries === undefined && result.aside === undefined;

/** Whether the task already has its answer. A dead-lettered task is tried once more for each retry request. */
export function isAnswered(
  { retry, wasInterrupted }: { retry: string; wasInterrupted?: unknown },
  known: TaskResult,
): boolean {
  if (isOver(known) || known.aside === undefined) return isOver(known);
  return retry === '' || (known.aside.retriedBy === retry && wasInterrupted === undefined);
}

/** The row `spaces.retention`. */
interface Retention {
  /**
   * The time for which hosts have run the agent, ms, at least. Results age by this clock, so no wall clock that is wrong
   * or jumps can shorten their time.
   */
  clockMs: number;
  /** Timed ids with a lower key may have been forgotten. */
  horizon: RowKey;
  /** The newest step whose result was forgotten because of its age. */
  forgottenThrough: number;
  deadLetters: number;
}

const none: Retention = { clockMs: 0, horizon: '', forgottenThrough: 0, deadLetters: 0 };
/** The stored clock lags by up to this share of the shortest retention, by which a failover lengthens all. */
const clockShare = 1 / 64;
/** A space without order in time is read this often within its retention. */
const sweepsPerRetention = 4;
/** In a sweep, a row counts once more for each of so many bytes, since a result may have megabytes. */
const sweptRowBytes = 4_096;
const weightOf = (value: Uint8Array): number => 1 + Math.floor(value.length / sweptRowBytes);

const messageKey = ({ sender, step }: MessageName, task = ''): RowKey => spaces.message + tuple(sender, step, task);
const senderKey = (sender: string): RowKey => spaces.sender + tuple(sender);

/** The key of a task's result, unless it is a dead letter. A node's command is timed if it ends with a timed id. */
function keyOf(task: string): RowKey {
  const kind = kindOf(task);
  if (kind.type === 'message') return messageKey(kind, task);
  if (kind.type === 'timer' || kind.type === 'reply') return spaces.ownId + task;
  const id = kind.type === 'command' ? task.slice(-timedIdLength) : task;
  return isTimedId(id) ? spaces.timedId + id + task.slice(0, -timedIdLength) : spaces.chosenId + task;
}

function taskOf(key: RowKey): string {
  if (key[0] === spaces.message) return partsOf(key, 1)[2] as string;
  return key[0] === spaces.timedId ? key.slice(1 + timedIdLength) + key.slice(1, 1 + timedIdLength) : key.slice(1);
}

function decoded(task: string, value: Uint8Array): TaskResult {
  const result = ResultCodec.decode(value);
  result.task = task;
  return result;
}

const resultIn = ({ key, value }: Row): TaskResult => decoded(taskOf(key), value);
const resultSpaces = [spaces.deadLetter, spaces.chosenId, spaces.timedId, spaces.ownId, spaces.message];

/** The results that go by their age, which are most of all. */
export const agingResults: KeyRange = { from: spaces.chosenId, to: prefixed(spaces.ownId).to };

const retentionIn = (rows: Rows): Retention => {
  const stored = rows.get(spaces.retention);
  return stored === undefined ? none : (JSON.parse(fromBytes(stored)) as Retention);
};

/** The newest step of which an agent's rows may lack the result, other than that of a settled message. */
export const forgottenIn = (rows: Rows): number => retentionIn(rows).forgottenThrough;

/** All results in an agent's rows, in no order. */
export const resultsIn = (rows: Rows): IteratorObject<TaskResult, void> =>
  resultSpaces.values().flatMap((space) => rows.scan(prefixed(space)).map(resultIn));

/** Throws if a row from outside the cluster is one that a `ResultTable` would fail to read. */
export function checkResultRow(row: Row): void {
  const { key, value } = row;
  if (resultSpaces.some((space) => key[0] === space)) resultIn(row);
  else if (key[0] === spaces.staged) checkStagedRow(row);
  else if (key[0] === spaces.sender) partsOf(key, 1);
  else if (key === spaces.retention) {
    const stored = JSON.parse(fromBytes(value));
    if (Object.entries(none).some(([name, like]) => typeof stored[name] !== typeof like))
      throw new RangeError('the retention of the results is malformed');
  }
}

/** The result of a task in an agent's rows. `mayBeDeadLetter` saves a read where there are none. */
export function resultOf(rows: Rows, task: string, mayBeDeadLetter = true): TaskResult | undefined {
  const deadLetter = mayBeDeadLetter ? rows.get(spaces.deadLetter + task) : undefined;
  const value = deadLetter ?? rows.get(keyOf(task));
  return value && decoded(task, value);
}

/**
 * The deduplication table of an agent: results by task id, so that a resent task gets the same answer and takes effect
 * once. No number of later tasks displaces a result. It goes
 *
 * - for an id that a caller chose: after `chosenIdsKeptMs`;
 * - for a timed id: after `madeIdsKeptMs`, and from then on the id is refused;
 * - for a message: when its sender has settled it, and from then on it counts as done;
 * - for a dead letter: when an operator retries or cancels it.
 */
export class ResultTable {
  readonly staged: StagedResults;
  readonly #context: Pick<Context, 'nowMs' | 'wallMs' | 'settings'>;
  readonly #rows: WritableRows;
  #stored: Retention;
  /** The agent's clock minus this host's. */
  readonly #offsetMs: number;
  /** For each space without order in time: where its sweep goes on, and from when. */
  readonly #sweeps = new Map<string, { from: RowKey; dueMs: number }>();
  #timedDueMs = 0;

  constructor(context: Pick<Context, 'nowMs' | 'wallMs' | 'settings'>, rows: WritableRows) {
    this.#context = context;
    this.#rows = rows;
    this.staged = new StagedResults(rows);
    this.#stored = retentionIn(rows);
    this.#offsetMs = this.#stored.clockMs - context.nowMs;
  }

  get #clockMs(): number {
    return Math.floor(this.#context.nowMs + this.#offsetMs);
  }

  #store(changes: Partial<Retention>): void {
    this.#stored = { ...this.#stored, ...changes, clockMs: this.#clockMs };
    this.#rows.put(spaces.retention, jsonBytes(this.#stored));
  }

  get(task: string): TaskResult | undefined {
    const result = resultOf(this.#rows, task, this.#stored.deadLetters > 0) ?? this.staged.adopted(task);
    if (result !== undefined || !this.#isSettled(task)) return result;
    const retried = this.#rows.get(spaces.chosenId + task);
    return retried && decoded(task, retried);
  }

  /** The known result of an incoming task. A message that its sender called settled counts as done, whatever its outcome was. */
  known(task: string, newestSequence: number): TaskResult | undefined {
    const known = this.get(task);
    if (known !== undefined || !this.#isSettled(task)) return known;
    return { task, sequence: newestSequence, ok: true, value: noBytes, valueDropped: true };
  }

  /** Whether a task without a result may have had one. */
  isExpired(task: string): boolean {
    const { horizon } = this.#stored;
    const key = horizon === '' ? '' : keyOf(task);
    return key[0] === spaces.timedId && key < horizon;
  }

  /** Whether the results of all tasks after a step are still here, but for those of settled messages. */
  remembersSince(sequence: number): boolean {
    return this.#stored.forgottenThrough <= sequence;
  }

  /** Notes that results of the steps up to this one may be missing. */
  markForgotten(sequence: number): void {
    if (sequence > this.#stored.forgottenThrough) this.#store({ forgottenThrough: sequence });
  }

  #isSettled(task: string): boolean {
    const kind = kindOf(task);
    return kind.type === 'message' && kind.step < this.#settledBelow(kind.sender);
  }

  #settledBelow(sender: string): number {
    const value = this.#rows.get(senderKey(sender));
    return value === undefined ? 0 : Number(fromBytes(value));
  }

  /** Senders of messages of which anything is kept. */
  senders(): string[] {
    return this.#rows
      .scan(prefixed(spaces.sender))
      .map(({ key }) => partsOf(key, 1)[0] as string)
      .toArray();
  }

  forgetSender(sender: string): void {
    this.#rows.delete(senderKey(sender));
    this.#rows.deleteRange(extending(spaces.message + tuple(sender)));
  }

  get deadLetterCount(): number {
    return this.#stored.deadLetters;
  }

  /** Dead-lettered tasks in the order of their ids, from the one after `afterTask` on. */
  deadLetters(afterTask?: string): IteratorObject<TaskResult, void> {
    const { from, to } = prefixed(spaces.deadLetter);
    return this.#rows.scan({ from: afterTask === undefined ? from : after(from + afterTask), to }).map(resultIn);
  }

  /** All results, in no order. */
  all(): IteratorObject<TaskResult, void> {
    return resultsIn(this.#rows);
  }

  /** Stores the result of the newest step. Its `settledBelow` lets the earlier results of that sender go. */
  add(result: TaskResult): void {
    const { task, settledBelow, ...rest } = result;
    const rows = this.#rows;
    const kind = kindOf(task);
    const { deadLetters, clockMs } = this.#stored;
    const atMs = this.#clockMs;
    const key = this.#isSettled(task) ? spaces.chosenId + task : keyOf(task);
    const wasDeadLetter = deadLetters > 0 && rows.get(spaces.deadLetter + task) !== undefined;
    const isDeadLetter = result.aside !== undefined;
    if (isDeadLetter) rows.put(spaces.deadLetter + task, ResultCodec.encode({ ...rest, task: '', atMs }));
    else if (wasDeadLetter) rows.delete(spaces.deadLetter + task);
    // A flush may be repeated, so only its attempts are recorded.
    if (!isDeadLetter && !(isFlush(kind) && isOver(result)))
      rows.put(key, ResultCodec.encode({ ...rest, task: '', atMs }));
    else if (rows.get(key) !== undefined) rows.delete(key);
    if (kind.type === 'message') this.#settle(kind, settledBelow ?? 0);
    if (isDeadLetter !== wasDeadLetter) this.#store({ deadLetters: deadLetters + (isDeadLetter ? 1 : -1) });
    else if (atMs - clockMs >= clockShare * this.#context.settings.madeIdsKeptMs) this.#store({});
  }

  #settle({ sender, step }: MessageName, settledBelow: number): void {
    // No higher than the message's own step, so that its result is kept.
    const below = Math.min(step, settledBelow);
    const before = this.#rows.get(senderKey(sender));
    const from = before === undefined ? 0 : Number(fromBytes(before));
    if (before !== undefined && below <= from) return;
    this.#rows.put(senderKey(sender), jsonBytes(below));
    this.#rows.deleteRange({ from: messageKey({ sender, step: from }), to: messageKey({ sender, step: below }) });
  }

  // ---- retention ----

  /**
   * Reads at most `rowsMax` results, fewer if they are large, and deletes those whose time is over. The caller makes a
   * step of any change.
   */
  sweep(rowsMax: number, chosenIdsKeptMs: number): { read: number; hasDeleted: boolean } {
    const before = this.#stored;
    let read = this.#sweepTimed(rowsMax);
    read += this.#sweepSpace(spaces.ownId, this.#context.settings.madeIdsKeptMs, rowsMax - read);
    read += this.#sweepSpace(spaces.chosenId, chosenIdsKeptMs, rowsMax - read);
    return { read: Math.min(read, rowsMax), hasDeleted: this.#stored !== before };
  }

  /** The wall clock has to agree: an id from a clock that runs ahead would move the horizon past everybody else's. */
  #sweepTimed(rowsMax: number): number {
    const { wallMs, settings } = this.#context;
    const clockMs = this.#clockMs;
    if (clockMs < this.#timedDueMs || clockMs < settings.madeIdsKeptMs) return 0;
    const range = prefixed(spaces.timedId);
    let { forgottenThrough } = this.#stored;
    let expired: KeyRange | undefined;
    let read = 0;
    for (const { key, value } of this.#rows.scan(range)) {
      const { atMs = 0, sequence } = ResultCodec.decode(value);
      if (Math.min(clockMs - atMs, wallMs - timeOfId(key.slice(1))) < settings.madeIdsKeptMs) break;
      read += weightOf(value);
      expired = { from: range.from, to: after(key) };
      forgottenThrough = Math.max(forgottenThrough, sequence);
      if (read >= rowsMax) break;
    }
    if (read < rowsMax) this.#timedDueMs = clockMs + clockShare * settings.madeIdsKeptMs;
    if (expired === undefined) return read;
    this.#rows.deleteRange(expired);
    this.#store({ forgottenThrough, horizon: expired.to > this.#stored.horizon ? expired.to : this.#stored.horizon });
    return read;
  }

  /** Reading every row a few times costs less than an index by time, which each task would have to write. */
  #sweepSpace(space: string, keptMs: number, rowsMax: number): number {
    const clockMs = this.#clockMs;
    const sweep = this.#sweeps.getOrInsertComputed(space, () => ({ from: space, dueMs: 0 }));
    if (clockMs < Math.max(sweep.dueMs, keptMs) || rowsMax <= 0) return 0;
    const expired: RowKey[] = [];
    let { forgottenThrough } = this.#stored;
    let next = { from: space, dueMs: clockMs + keptMs / sweepsPerRetention };
    let read = 0;
    for (const { key, value } of this.#rows.scan({ from: sweep.from, to: prefixed(space).to })) {
      const { atMs = 0, sequence } = ResultCodec.decode(value);
      if (clockMs - atMs >= keptMs) {
        expired.push(key);
        forgottenThrough = Math.max(forgottenThrough, sequence);
      }
      read += weightOf(value);
      if (read < rowsMax) continue;
      next = { from: after(key), dueMs: 0 };
      break;
    }
    for (const key of expired) this.#rows.delete(key);
    if (expired.length > 0) this.#store({ forgottenThrough });
    this.#sweeps.set(space, next);
    return read;
  }
}

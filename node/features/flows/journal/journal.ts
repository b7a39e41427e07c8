import { FairQuota } from '../../../lib/fair-quota.ts';
import { type Timed, TimeHeap } from '../../../lib/time-heap.ts';
import { isRetiredRecord } from '../../../migrations/journal.ts';
import { flowLimits } from '../model/limits.ts';
import { RecordLog, type RecordLogLimits } from './record-log.ts';
import type { CursorRecord, JournalRecord, RunRecord, RunStart } from './records.ts';
import { type Link, type Operation, peerOf, Run } from './run.ts';

/** The limit that the simulator lowers. */
interface SendWindowLimits {
  inFlightMax: number;
}

/** All messages in flight fit into the half of an agent's mailbox that the tasks of clients may fill. */
export const inFlightMaxDefault = 48;
/** Total size of these messages. */
export const inFlightBytesMax = 192 * 1024;
/** A whole window of such messages leaves space for the largest one. */
const smallBytesMax = 2 * 1024;

const receiverOf = (link: Link): string => peerOf(link)?.agent ?? '';

/**
 * Decides which links of an agent may send. Only an answer frees a message's share of the window, and an agent without a majority
 * gives none. So each receiver gets at most as much as then stays free for the others.
 */
export class SendWindow {
  /** The links that have notes and no message in flight, by receiver. The receiver that was served last comes last. */
  readonly #waiting = new Map<string, Set<Link>>();
  readonly #countMax: number;
  readonly #inFlight = { count: 0, bytes: 0 };
  readonly #countShares: FairQuota;
  readonly #byteShares = new FairQuota(inFlightBytesMax, inFlightBytesMax);

  constructor({ inFlightMax = inFlightMaxDefault }: Partial<SendWindowLimits> = {}) {
    this.#countMax = inFlightMax;
    this.#countShares = new FairQuota(inFlightMax, inFlightMax);
  }

  offer(link: Link): void {
    const receiver = receiverOf(link);
    this.#waiting.set(receiver, (this.#waiting.get(receiver) ?? new Set()).add(link));
  }

  withdraw(link: Link): void {
    const receiver = receiverOf(link);
    const links = this.#waiting.get(receiver);
    if (links?.delete(link) && links.size === 0) this.#waiting.delete(receiver);
  }

  /** Counts the message that a link has in flight, or takes it off. */
  count(link: Link, sign: 1 | -1): void {
    const bytes = sign * (link.inFlight?.bytes ?? 0);
    this.#inFlight.count += sign;
    this.#inFlight.bytes += bytes;
    this.#countShares.add(receiverOf(link), sign);
    this.#byteShares.add(receiverOf(link), bytes);
  }

  /** Yields the links whose next message has capacity. The caller writes the record `sent` before it takes the next one. */
  *sendable<Message extends { bytes: number }>(nextOf: (link: Link) => Message): Generator<[Link, Message]> {
    // While a receiver finds no capacity for even one message, those behind it take only one small one, so that it gets its turn.
    let isCrowded = false;
    for (const [receiver, links] of [...this.#waiting]) {
      for (const link of links) {
        const message = nextOf(link);
        const isFirst = this.#countShares.of(receiver) === 0;
        if (isCrowded && !(isFirst && message.bytes <= smallBytesMax)) break;
        const hasCapacity = isFirst ? this.#hasCapacity(message.bytes) : this.#hasShare(receiver, message.bytes);
        if (isFirst && !hasCapacity) isCrowded = true;
        if (!hasCapacity) break;
        yield [link, message];
        if (this.#waiting.delete(receiver)) this.#waiting.set(receiver, links);
      }
    }
  }

  #hasCapacity(more: number): boolean {
    const { count, bytes } = this.#inFlight;
    return count === 0 || (count < this.#countMax && bytes + more <= inFlightBytesMax);
  }

  #hasShare(receiver: string, bytes: number): boolean {
    return this.#countShares.hasCapacity(receiver, 1) && this.#byteShares.hasCapacity(receiver, bytes);
  }
}

/** The limits that tests and the simulator lower. */
export type JournalLimits = Record<
  'operationsMax' | 'runBytesMax' | 'unfinishedBytesMax' | 'unfinishedBytesHardMax' | 'finishedBytesMax',
  number
>;

export interface JournalInit {
  agent: string;
  type: string;
  /** The wall clock, ms since 1970. */
  nowMs(): number;
  /** Begins a trace for a run that has none. */
  newTrace?: ((run: string) => string) | undefined;
  limits?: Partial<RecordLogLimits & JournalLimits & SendWindowLimits> | undefined;
}

/** The time of an operation or, without a key, of a clean-up, or the end of a link's pause. It names the run, so that it keeps none in memory. */
interface Due extends Timed {
  run: string;
  key: string;
  isLink?: true;
}

/**
 * The runs of one flow agent, and the indexes into them. Every change is a record: `write` applies it at once, and the
 * agent's next step stores it. This class decides nothing but what to forget.
 */
export class Journal {
  readonly agent: string;
  readonly type: string;
  readonly nowMs: () => number;
  readonly log: RecordLog;
  readonly limits: JournalLimits;
  /** By id, from the oldest. */
  readonly runs = new Map<string, Run>();
  /** By code; answered ones stay as long as their run. */
  readonly approvals = new Map<string, { run: Run; operation: Operation }>();
  /** The codes of the approvals that were asked since the host last took them. */
  readonly asked: string[] = [];
  readonly cursors = new Map<string, CursorRecord & { serial: number; bytes: number }>();
  readonly window: SendWindow;
  /** The number of calls without an answer, by the agent that works on them. */
  readonly callsAt = new Map<string, number>();
  /** The unfinished runs that another run has called. */
  readonly called = new Set<Run>();
  /** The runs that have reservations. Such a run is not forgotten, since it has to pass on their costs and releases. */
  readonly reserving = new Set<Run>();
  /** The called runs that this instance has failed for lack of capacity, and whose callers may not know that yet. */
  readonly refused = new Set<Run>();
  /** The runs with new records. The agent clears this. */
  readonly changed = new Set<Run>();
  readonly #newTrace: JournalInit['newTrace'];
  /** From the one that ended first. */
  readonly #finished = new Set<Run>();
  #finishedBytes = 0;
  #unfinishedBytes = 0;
  #dues = new TimeHeap<Due>();
  #dueCount = 0;
  #dueSizeMax = 1_000;
  #serial = 0;
  /** Lines that are garbage once all records are written: replaced cursors, and the records that forget runs. */
  #obsolete: { serial: number; bytes: number }[] = [];
  #restoring: Map<number, Run> | undefined = new Map();
  /** The runs that the records of a restore have forgotten so far. */
  readonly #restoredForgotten = new Set<Run>();

  constructor({ agent, type, nowMs, newTrace, limits }: JournalInit) {
    this.#newTrace = newTrace;
    this.agent = agent;
    this.type = type;
    this.nowMs = nowMs;
    this.log = new RecordLog(limits);
    this.window = new SendWindow(limits);
    this.limits = { ...flowLimits, ...limits };
  }

  get unfinishedBytes(): number {
    return this.#unfinishedBytes;
  }

  // ---- records ----

  restore(stored: Uint8Array): void {
    this.log.restore(stored, (serial, record, bytes) => this.#restoreRecord(serial, record, bytes));
  }

  #restoreRecord(serial: number, record: JournalRecord, bytes: number): void {
    this.#serial = Math.max(this.#serial, serial);
    if (record.t === 'cursor') return this.#setCursor(serial, record, bytes);
    if (record.t === 'started') this.#restoring?.set(serial, this.#add(serial, record));
    if (record.t === 'forgot') {
      const forgotten = this.#restoring?.get(record.serial);
      if (forgotten !== undefined) this.#restoredForgotten.add(forgotten);
      return this.log.forget(serial, bytes);
    }
    const run = this.#restoring?.get(serial);
    // Cleaning has removed the beginning of the run.
    if (run === undefined) return this.log.forget(serial, bytes);
    // A host with an earlier release brings a forgotten run back, and may have acknowledged a retry of it.
    this.#restoredForgotten.delete(run);
    this.#apply(run, record, bytes);
  }

  endRestore(): void {
    this.log.endRestore();
    this.#restoring = undefined;
    for (const run of this.#restoredForgotten) this.#forget(run);
    this.#restoredForgotten.clear();
  }

  startRun(start: RunStart): Run {
    const traceparent = start.traceparent ?? (start.parent ? undefined : this.#newTrace?.(start.id));
    const record = { t: 'started', atMs: this.nowMs(), ...start, ...(traceparent && { traceparent }) } as const;
    const run = this.#add(++this.#serial, record);
    this.write(run, record);
    return run;
  }

  write(run: Run, record: RunRecord): void {
    this.#apply(run, record, this.log.append(run.serial, record));
  }

  writeCursor(cursor: Omit<CursorRecord, 't'>): void {
    const record = { t: 'cursor', ...cursor } as const;
    const serial = ++this.#serial;
    this.#setCursor(serial, record, this.log.append(serial, record));
  }

  #setCursor(serial: number, record: CursorRecord, bytes: number): void {
    const before = this.cursors.get(record.flow);
    if (before !== undefined) this.#obsolete.push(before);
    this.cursors.set(record.flow, { ...record, serial, bytes });
  }

  #add(serial: number, record: Extract<RunRecord, { t: 'started' }>): Run {
    // During a restore, the forgotten run that had this id before is still here.
    const earlier = this.runs.get(record.id);
    if (earlier !== undefined) this.#forget(earlier);
    const run = new Run(serial, this.agent, record);
    this.runs.set(run.id, run);
    return run;
  }

  #apply(run: Run, record: RunRecord, bytes: number): void {
    if (record.t === 'delivered') this.window.count(run.link(record.link), -1);
    this.#countBytes(run, -1);
    if (!isRetiredRecord(record)) run.apply(record);
    run.bytes += bytes;
    this.#countBytes(run, 1);
    if (run.end !== undefined) this.called.delete(run);
    else if (run.start.parent !== undefined) this.called.add(run);
    this.#index(run, record);
    this.changed.add(run);
  }

  #index(run: Run, record: RunRecord): void {
    switch (record.t) {
      case 'opened': {
        const operation = run.operation(record.key);
        if (record.approval !== undefined) {
          this.approvals.set(record.approval.code, { run, operation });
          this.asked.push(record.approval.code);
        }
        this.#countCall(operation, 1);
        return this.#plan(run, operation);
      }
      case 'threw':
        return this.#plan(run, run.operation(record.key));
      case 'closed':
        return run.end === undefined ? this.#countCall(run.operation(record.key), -1) : undefined;
      case 'ended':
        this.#finished.add(run);
        for (const operation of run.open()) this.#countCall(operation, -1);
        return;
      case 'retried':
        this.#finished.delete(run);
        for (const operation of run.open()) this.#countCall(operation, 1);
        for (const operation of run.open()) this.#plan(run, operation);
        return this.#planCleanup(run);
      case 'thrown':
        return this.#planCleanup(run);
      case 'demanded':
      case 'unreserved':
        return void (run.reservations?.size ? this.reserving.add(run) : this.reserving.delete(run));
      case 'sent':
        this.window.withdraw(run.link(record.link));
        return this.window.count(run.link(record.link), 1);
      case 'noted':
      case 'delivered':
        return this.#offer(run.link(record.link));
    }
  }

  #offer(link: Link): void {
    if (link.inFlight === undefined && link.notes.length > 0) this.window.offer(link);
    else this.window.withdraw(link);
  }

  #countBytes(run: Run, sign: 1 | -1): void {
    if (run.end === undefined) this.#unfinishedBytes += sign * run.bytes;
    else this.#finishedBytes += sign * run.bytes;
  }

  #countCall({ child }: Operation, sign: 1 | -1): void {
    if (child === undefined) return;
    const count = (this.callsAt.get(child.agent) ?? 0) + sign;
    if (count > 0) this.callsAt.set(child.agent, count);
    else this.callsAt.delete(child.agent);
  }

  // ---- time ----

  #plan(run: Run, { key, dueMs }: Operation): void {
    if (dueMs !== undefined) this.#push({ atMs: dueMs, run: run.id, key });
  }

  #planCleanup({ id, cancellation }: Run): void {
    if (cancellation?.dueMs !== undefined) this.#push({ atMs: cancellation.dueMs, run: id, key: '' });
  }

  /** Keeps a link from sending for a while. A restore ends the pause. */
  pause(link: Link, forMs: number): void {
    this.window.withdraw(link);
    this.#push({ atMs: this.nowMs() + forMs, run: link.run.id, key: link.name, isLink: true });
  }

  /** An operation that closes early leaves its entry behind, so the heap is pruned whenever it has doubled. */
  #push(due: Omit<Due, 'sequence'>): void {
    this.#dues.push({ ...due, sequence: ++this.#dueCount });
    if (this.#dues.size < this.#dueSizeMax) return;
    const all = this.#dues;
    this.#dues = new TimeHeap();
    for (let one = all.pop(); one !== undefined; one = all.pop()) if (this.#stands(one)) this.#dues.push(one);
    this.#dueSizeMax = 1_000 + 2 * this.#dues.size;
  }

  #stands({ atMs, run: id, key, isLink }: Due): boolean {
    const run = this.runs.get(id);
    if (isLink || run === undefined) return run?.links.has(key) === true;
    if (key === '') return run.end === undefined && run.cancellation?.dueMs === atMs;
    const operation = run.operations.get(key);
    return run.end === undefined && operation?.dueMs === atMs && operation.closed === undefined;
  }

  #nextDue(): Due | undefined {
    for (let due = this.#dues.peek(); due !== undefined && !this.#stands(due); due = this.#dues.peek())
      this.#dues.pop();
    return this.#dues.peek();
  }

  /** When an operation is due next, or a finished run expires. */
  nextDueMs(): number {
    const [oldest] = this.#finished;
    const expiresMs = (oldest?.end?.atMs ?? Number.POSITIVE_INFINITY) + flowLimits.finishedKeptMs;
    // An expired run that is still here waits for its notes to be delivered.
    const forgetMs = expiresMs > this.nowMs() ? expiresMs : Number.POSITIVE_INFINITY;
    return Math.min(this.#nextDue()?.atMs ?? Number.POSITIVE_INFINITY, forgetMs);
  }

  /** The next operation whose time has come, or the run whose time to clean up is over. Links whose pause is over may send again. */
  takeDue(): { run: Run; operation: Operation | undefined } | undefined {
    for (let due = this.#nextDue(); due !== undefined && due.atMs <= this.nowMs(); due = this.#nextDue()) {
      this.#dues.pop();
      const run = this.runs.get(due.run) as Run;
      if (!due.isLink) return { run, operation: due.key === '' ? undefined : run.operation(due.key) };
      this.#offer(run.link(due.key));
    }
    return undefined;
  }

  // ---- forgetting ----

  /**
   * Forgets the finished runs that are too old or too many. Call it only when all records are written. It asks for no
   * step: every answer that shows a run as missing waits for the next one, which stores the record.
   */
  forgetOld(): void {
    for (const { serial, bytes } of this.#obsolete.splice(0)) this.log.forget(serial, bytes);
    const keptFromMs = this.nowMs() - flowLimits.finishedKeptMs;
    for (const run of this.#finished) {
      if (this.#finishedBytes <= this.limits.finishedBytesMax && (run.end?.atMs ?? 0) > keptFromMs) return;
      if (this.reserving.has(run) || run.links.values().some(({ notes }) => notes.length > 0)) continue;
      const serial = ++this.#serial;
      this.#obsolete.push({ serial, bytes: this.log.append(serial, { t: 'forgot', serial: run.serial }) });
      this.#forget(run);
    }
  }

  #forget(run: Run): void {
    this.runs.delete(run.id);
    this.#restoredForgotten.delete(run);
    this.changed.delete(run);
    this.called.delete(run);
    this.refused.delete(run);
    this.reserving.delete(run);
    this.#finished.delete(run);
    this.#countBytes(run, -1);
    for (const { approval } of run.operations.values()) if (approval) this.approvals.delete(approval.code);
    this.log.forget(run.serial, run.bytes);
  }
}

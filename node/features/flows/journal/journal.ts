import { prefixed, type WritableRows } from '../../../lib/rows/rows.ts';
import { extending, partsOf } from '../../../lib/rows/tuple.ts';
import { fromBytes, toBytes } from '../../../lib/text.ts';
import { flowLimits } from '../model/limits.ts';
import { Counters } from './counters.ts';
import { isRemovable } from './expiry.ts';
import { receiverOf } from './head.ts';
import { keyIn, spaces } from './layout.ts';
import type { CursorRecord, RunRecord, RunStart } from './records.ts';
import { type Operation, queueOf, Run } from './run.ts';
import { RunTable } from './run-table.ts';
import { SendWindow, type SendWindowLimits } from './send-window.ts';
import { markSpent } from './spent-ids.ts';

/** The limits that tests and the simulator lower. */
export type JournalLimits = Record<'operationsMax' | 'runBytesMax' | 'cacheBytesMax' | 'keepMsDefault', number>;

export interface JournalInit {
  agent: string;
  type: string;
  rows: WritableRows;
  /** The wall clock, ms since 1970. */
  nowMs(): number;
  /** Begins a trace for a run that has none. */
  newTrace?: ((run: string) => string) | undefined;
  /** A stored run has come into memory. `isCopied`: an agent with another name has stored it. */
  onLoaded?(run: Run, isCopied: boolean): void;
  limits?: Partial<JournalLimits & SendWindowLimits> | undefined;
}

/** Runs that are stored in another place than the rows. */
export interface OutsideRuns {
  /** Gives the journal the run with this id, if there is one. */
  bring(id: string): void;
  runOfApproval(code: string): string | undefined;
}

/**
 * The runs of one flow agent, in its rows. Every change is a record: `write` applies it at once, and `commit` puts it
 * into rows for the agent's next step. This class decides nothing. Every method that reads may throw `RowsDamaged`.
 */
export class Journal {
  readonly agent: string;
  readonly type: string;
  readonly rows: WritableRows;
  readonly nowMs: () => number;
  readonly limits: JournalLimits;
  readonly runs: RunTable;
  /** Up to date after `runs.index()`. */
  readonly counters: Counters;
  readonly cursors = new Map<string, CursorRecord>();
  readonly window: SendWindow;
  /** The approvals that were asked since the host last took them. */
  readonly asked: { run: Run; operation: Operation }[] = [];
  /** The runs with new records. The agent clears this. */
  readonly changed = new Set<Run>();
  outside: OutsideRuns | undefined;
  readonly #newTrace: JournalInit['newTrace'];
  /** No run is due before this time. */
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor({ agent, type, rows, nowMs, newTrace, onLoaded, limits }: JournalInit) {
    this.#newTrace = newTrace;
    this.agent = agent;
    this.type = type;
    this.rows = rows;
    this.nowMs = nowMs;
    this.window = new SendWindow(limits);
    this.limits = { ...flowLimits, ...limits };
    this.counters = new Counters(rows);
    this.runs = new RunTable({
      agent,
      rows,
      counters: this.counters,
      cacheBytesMax: this.limits.cacheBytesMax,
      onLoaded: (run, writer) => onLoaded?.(run, writer !== agent),
      onMissing: (id) => this.outside?.bring(id),
      onDue: (atMs) => void (this.#dueMs = Math.min(this.#dueMs, atMs)),
    });
    for (const { value } of rows.scan(prefixed(spaces.cursor))) {
      const cursor = JSON.parse(fromBytes(value)) as CursorRecord;
      this.cursors.set(cursor.flow, cursor);
    }
  }

  /** Counts the messages that the instance before had in flight. Returns their runs, and those with calls of models. */
  resume(): string[] {
    const ids = this.runs.idsIn(prefixed(spaces.inFlight)).toArray();
    for (const id of ids)
      for (const [receiver, bytes] of this.runs.head(id)?.inFlight ?? []) this.window.count(receiver, bytes, 1);
    return ids;
  }

  /** A run as users see it: a discarded one is gone, though it may still have notes to deliver. */
  find(id: string): Run | undefined {
    const run = this.runs.get(id);
    return run?.isDiscarded ? undefined : run;
  }

  /** Answered approvals stay as long as their run. */
  findApproval(code: string): { run: Run; operation: Operation } | undefined {
    this.runs.index();
    const [id = this.outside?.runOfApproval(code)] = this.runs.idsIn(extending(keyIn('byApproval', code)));
    const run = id === undefined ? undefined : this.find(id);
    const operation = run?.approvals?.get(code);
    return run && operation && { run, operation };
  }

  // ---- records ----

  startRun(start: RunStart & { atMs?: number }): Run {
    const traceparent = start.traceparent ?? (start.parent ? undefined : this.#newTrace?.(start.id));
    const keepMs = start.keepMs ?? this.limits.keepMsDefault;
    const record = { t: 'started', atMs: this.nowMs(), ...start, keepMs, ...(traceparent && { traceparent }) } as const;
    const run = new Run(this.#nextSerial(), this.agent, record);
    this.runs.add(run);
    this.write(run, record);
    return run;
  }

  #nextSerial(): number {
    return this.counters.add('agent', 'serial', 1);
  }

  write(run: Run, record: RunRecord): void {
    if (record.t === 'delivered') this.#countMessage(run, record.link, -1);
    this.runs.append(run, record);
    const queue = queueOf(run);
    if (queue !== run.queue?.name)
      run.queue = queue === undefined ? undefined : { name: queue, ticket: this.#nextSerial() };
    // Sending is the last thing that a step does, and nobody waits for it.
    if (record.t === 'sent') return this.#countMessage(run, record.link, 1);
    this.changed.add(run);
    if (record.t === 'opened') {
      const operation = run.operation(record.key);
      if (record.approval !== undefined) this.asked.push({ run, operation });
      this.#countCall(operation, 1);
    } else if (record.t === 'closed' && run.end === undefined) this.#countCall(run.operation(record.key), -1);
    else if (record.t === 'ended' || record.t === 'retried')
      for (const operation of run.openOperations) this.#countCall(operation, record.t === 'ended' ? -1 : 1);
  }

  #countMessage(run: Run, name: string, sign: 1 | -1): void {
    const link = run.link(name);
    this.window.count(receiverOf(link), link.inFlight?.bytes ?? 0, sign);
  }

  #countCall({ child }: Operation, sign: 1 | -1): void {
    if (child !== undefined) this.counters.add('calls', child.agent, sign);
  }

  writeCursor({ flow, schedule, throughMs }: CursorRecord): void {
    const cursor = { flow, schedule, throughMs };
    this.cursors.set(flow, cursor);
    this.rows.put(keyIn('cursor', flow), toBytes(JSON.stringify(cursor)));
  }

  /** Deletes all rows of a run. */
  remove(id: string): void {
    this.runs.remove(id);
    markSpent(this, id, this.nowMs());
  }

  /** Puts all changes into the rows. */
  commit(): void {
    for (const run of this.runs.write()) if (isRemovable(run)) this.remove(run.id);
    this.counters.write();
  }

  // ---- time ----

  /** When a run is due next, or a time before that. */
  nextDueMs(): number {
    this.runs.index();
    if (this.#dueMs <= this.nowMs()) this.firstDue();
    return this.#dueMs;
  }

  /** The id of the run that has been due for longest, if any is. */
  firstDue(): string | undefined {
    this.runs.index();
    const [row] = this.rows.scan(prefixed(spaces.due));
    const [atMs = Number.POSITIVE_INFINITY, id] = row ? (partsOf(row.key, 1) as [number, string]) : [];
    this.#dueMs = atMs;
    return atMs <= this.nowMs() ? id : undefined;
  }
}

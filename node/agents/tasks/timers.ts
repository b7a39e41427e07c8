import type { Context } from '../../kernel/interface/context.ts';
import { readTimerId } from '../model/mailbox.ts';
import type { MailWakeups } from './delivery.ts';
import { type MailTable, orderOf, type StoredTimer, type TimerOrder, timerOrders } from './mail-table.ts';
import { type OwnQueue, ownTask } from './own-tasks.ts';

/** Most timers of one order whose tasks are queued at once, and the size beyond which no more are queued. */
const firedMax = 32;
const firedBytesMax = 4 * 1024 * 1024;

/** The front of the timers of one order. */
interface Front {
  /** No timer that has not fired is due before this time. */
  dueMs: number;
  /** The payloads of the queued tasks, by their ids. */
  readonly fired: Map<string, Uint8Array>;
}

const unread = (): Front => ({ dueMs: Number.NEGATIVE_INFINITY, fired: new Map() });

/**
 * Fires the timers of an agent as tasks for the agent itself. Rows are read only when a timer is due. Timers for a time
 * of day follow the wall clock; the others follow this host's monotonic clock, which nobody adjusts.
 */
export class Timers {
  readonly #context: Context;
  readonly #table: MailTable;
  readonly #agent: OwnQueue & { readonly sequence: number };
  readonly #wakeups: MailWakeups;
  readonly #fronts: Record<TimerOrder, Front> = { byClock: unread(), byWall: unread() };
  /** When this instance took the timers over. */
  readonly #start: { sequence: number; nowMs: number; wallMs: number };

  constructor(
    context: Context,
    table: MailTable,
    agent: OwnQueue & { readonly sequence: number },
    wakeups: MailWakeups,
  ) {
    this.#context = context;
    this.#table = table;
    this.#agent = agent;
    this.#wakeups = wakeups;
    this.#start = { sequence: agent.sequence, nowMs: context.nowMs, wallMs: context.wallMs };
  }

  onSet(order: TimerOrder, dueMs: number): void {
    const front = this.#fronts[order];
    front.dueMs = Math.min(front.dueMs, dueMs);
  }

  /** The task of a timer ends with step `sequence`. */
  onOver(task: string, sequence: number): void {
    for (const order of timerOrders) this.#fronts[order].fired.delete(task);
    const timer = this.#table.timerOfTask(task);
    if (timer === undefined) return;
    const { name, everyMs, atMs } = timer;
    if (everyMs === undefined) return this.#table.removeTimer(name);
    // Missed firings are skipped, so that an agent that was away does not get them all at once.
    const times = Math.max(1, Math.ceil((this.#context.wallMs - atMs) / everyMs));
    const { set, fired } = readTimerId(task);
    const next = { ...timer, atMs: atMs + times * everyMs, withinMs: everyMs, id: `${set}.${fired + 1}` };
    this.#table.moveTimer(timer, next, sequence);
  }

  /**
   * Whether a queued task is still needed. Its timer may have been cancelled or reset. If the step that set it was lost,
   * another host may have given its id to a timer with another task or time.
   */
  isWanted(task: string, payload: Uint8Array): boolean {
    const timer = this.#table.timerOfTask(task);
    if (timer === undefined || timer.dueMs > this.#nowMs(orderOf(timer)) || this.#earlyMs(timer) > 0) return false;
    if (this.#fronts[orderOf(timer)].fired.get(task) === payload) return true;
    const stored = this.#table.timerPayloadOf(timer.name);
    return stored?.length === payload.length && stored.every((byte, at) => byte === payload[at]);
  }

  #nowMs(order: TimerOrder): number {
    return order === 'byWall' ? this.#context.wallMs : this.#table.clockMs;
  }

  /**
   * The time that a timer of an earlier host has left by this host's wall clock. A host whose wall clock was ahead has
   * moved the agent's clock ahead, which must not make all timers early from then on.
   */
  #earlyMs({ sequence, atMs, withinMs }: StoredTimer): number {
    const start = this.#start;
    if (withinMs === undefined || sequence > start.sequence) return 0;
    return start.nowMs + Math.min(withinMs, atMs - start.wallMs) - this.#context.nowMs;
  }

  /** Queues the tasks of due timers. Returns true if it has written rows, of which the caller makes a step. */
  fire(): boolean {
    if (this.#table.counts.timers === 0) return false;
    let hasWritten = false;
    for (const order of timerOrders) {
      const front = this.#fronts[order];
      if (front.dueMs <= this.#nowMs(order) && front.fired.size <= firedMax / 2 && this.#advance(order))
        hasWritten = true;
      const leftMs = front.dueMs - this.#nowMs(order);
      if (leftMs > 0) this.#wakeups.onTimer(this.#context.nowMs + leftMs);
    }
    return hasWritten;
  }

  #advance(order: TimerOrder): boolean {
    const table = this.#table;
    const front = this.#fronts[order];
    const nowMs = this.#nowMs(order);
    const due: { timer: StoredTimer; earlyMs: number }[] = [];
    let bytes = front.fired.values().reduce((sum, { length }) => sum + length, 0);
    front.dueMs = Number.POSITIVE_INFINITY;
    for (const { dueMs, name } of table.due(order)) {
      if (dueMs > nowMs || front.fired.size + due.length >= firedMax) {
        front.dueMs = dueMs;
        break;
      }
      const timer = table.timer(name);
      if (timer !== undefined && !front.fired.has(timer.id)) due.push({ timer, earlyMs: this.#earlyMs(timer) });
    }
    // All writes come first: a task that is submitted may lead to a step at once.
    const early = due.filter(({ earlyMs }) => earlyMs > 0);
    for (const { timer, earlyMs } of early) table.moveTimer(timer, timer, this.#agent.sequence + 1, earlyMs);
    for (const { timer, earlyMs } of due) {
      if (earlyMs > 0) continue;
      if (bytes > firedBytesMax) this.onSet(order, timer.dueMs);
      else bytes += this.#submit(timer, front);
    }
    return early.length > 0;
  }

  /** Returns the size of the payload. */
  #submit({ id, name, trace }: StoredTimer, { fired }: Front): number {
    const stored = this.#table.timerPayloadOf(name);
    if (stored === undefined) return 0;
    const payload = new Uint8Array(stored);
    fired.set(id, payload);
    this.#agent.submit({ ...ownTask(this.#context, id, trace), payload });
    return payload.length;
  }

  /** Notices tasks that were refused or dropped, so that their timers fire again. */
  tick(): void {
    for (const order of timerOrders) {
      const front = this.#fronts[order];
      for (const task of front.fired.keys()) {
        if (this.#agent.isAsked(ownTask(this.#context, task))) continue;
        front.fired.delete(task);
        front.dueMs = Number.NEGATIVE_INFINITY;
      }
    }
  }
}

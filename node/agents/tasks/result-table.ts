import { limits } from '../../kernel/model/settings.ts';
import type { TaskResult } from '../../kernel/wire/message.ts';
import { noBytes } from '../../lib/bytes.ts';
import { kindOf } from '../model/task-id.ts';
import { type TaskLimits, taskLimits } from '../model/task-limits.ts';
import { type LetGo, type MessageAsk, MessageResults } from './message-results.ts';
import { ResultValues } from './result-values.ts';
import type { QueuedTask } from './task-queue.ts';

/** Older results that change when a result is added. */
export interface Displaced {
  /** Results that are forgotten altogether. */
  removed: TaskResult[];
  /** Results that are still known, but without their value, as they are stored now. */
  stripped: TaskResult[];
}

/**
 * Whether the task is over: done, refused, or cancelled. Otherwise it was started without an outcome, or is
 * dead-lettered.
 */
export const isOver = (result: TaskResult): boolean => result.tries === undefined && result.aside === undefined;

/** Whether the task already has its answer. A dead-lettered task is tried once more for each retry request. */
export function isAnswered({ retry, wasCutShort }: QueuedTask, known: TaskResult): boolean {
  if (isOver(known) || known.aside === undefined) return isOver(known);
  return retry === '' || (known.aside.retriedBy === retry && wasCutShort === undefined);
}

/**
 * Results of an agent's latest tasks, by task id: a task that is sent again gets the same answer and takes effect once.
 * The table knows the latest `resultsMax` steps, and the latest `resultsBytesMax` bytes of their values. Beyond that it
 * keeps the latest `asideMax` dead-lettered tasks, the latest merge of a branch, and results of messages from other
 * agents until these have settled. Every holder drops the same results.
 */
export class ResultTable {
  readonly #limits: TaskLimits;
  readonly #byTask = new Map<string, TaskResult>();
  /**
   * Every step, oldest first, starting at `#head`, so that reading the newest costs the same however many are known.
   */
  #resultsInOrder: TaskResult[] = [];
  #head = 0;
  readonly #values = new ResultValues(limits.resultsBytesMax);
  /**
   * Values of messages' results, which have a limit of their own: the sender of a message may need its result much
   * later.
   */
  readonly #messageValues = new ResultValues(limits.messageResultsBytesMax);
  /** Results of messages from other agents that have not settled. */
  readonly #messages: MessageResults;
  /** Dead-lettered tasks, oldest first. */
  readonly #aside = new Map<string, TaskResult>();
  #asideBytes = 0;
  /** Until the log has the end of a merged branch, only this result keeps the next host from merging it again. */
  #lastMerge: TaskResult | undefined;

  constructor(results: Iterable<TaskResult> = [], counts = taskLimits) {
    this.#limits = counts;
    this.#messages = new MessageResults(counts.messageResultsOfSenderMax);
    for (const result of results) this.add(result);
  }

  get(task: string): TaskResult | undefined {
    return this.#byTask.get(task);
  }

  /**
   * The known result of an incoming task. A message that its sender called settled counts as done, whatever its outcome
   * was.
   */
  known(ask: MessageAsk): TaskResult | undefined {
    this.#messages.hear(ask);
    const known = this.#byTask.get(ask.task);
    if (known !== undefined || !this.#messages.isSettled(ask.task)) return known;
    return { task: ask.task, sequence: this.#newest?.sequence ?? 0, ok: true, value: noBytes, valueDropped: true };
  }

  /**
   * The step that must be durable before a client gets this result. A dead-lettered task that is evicted keeps its
   * sequence, though a later step cancelled it, so a cancelled result waits for the newest step.
   */
  stepToAwait({ sequence, cancelled }: TaskResult): number {
    return cancelled === true ? (this.#newest?.sequence ?? sequence) : sequence;
  }

  /** Whether the task has to wait, because its sender has too many unsettled results here. */
  isFullFor(task: string): boolean {
    return this.#messages.isFullFor(task);
  }

  /** The result of the next step as it is to be stored. */
  marked(result: TaskResult): TaskResult {
    return this.#messages.marked(result);
  }

  /** Senders of messages of which a result is kept. */
  senders(): string[] {
    return this.#messages.senders();
  }

  /** Dead-lettered tasks, oldest first. */
  aside(): TaskResult[] {
    return [...this.#aside.values()];
  }

  /** Adds the result of the newest step. */
  add(result: TaskResult): Displaced {
    const displaced: Displaced = { removed: [], stripped: [] };
    // After a gap, the steps before it are forgotten. Dead-lettered tasks and unsettled messages among them stay known.
    if (this.#newest !== undefined && result.sequence !== this.#newest.sequence + 1) this.#forgetSteps(displaced);
    this.#takeBack(result.task, displaced);
    this.#byTask.set(result.task, result);
    this.#resultsInOrder.push(result);
    this.#valuesFor(result).add(result);
    for (const gone of this.#messages.add(result)) this.#letGoMessage(gone, displaced);
    if (result.aside !== undefined) this.#setAside(result, displaced);
    if (result.ok && kindOf(result.task).type === 'merge') this.#keepMerge(result, displaced);
    while (this.#resultsInOrder.length - this.#head > this.#limits.resultsMax) this.#removeOldest(displaced);
    for (const oldest of this.#valuesFor(result).dropOldest()) {
      this.#replace(oldest, { ...oldest, value: noBytes, valueDropped: true }, displaced);
    }
    // Results that this step removes need not be written again.
    if (displaced.removed.length === 0) return displaced;
    displaced.stripped = displaced.stripped.filter((each) => !displaced.removed.includes(each));
    return displaced;
  }

  /** The range in which every step is known. */
  get span(): { oldest: number; newest: number } {
    return { oldest: this.#oldest?.sequence ?? 0, newest: this.#newest?.sequence ?? 0 };
  }

  /** Forgets the steps below a sequence, but never the newest one. */
  forgetBelow(sequence: number): TaskResult[] {
    const displaced: Displaced = { removed: [], stripped: [] };
    while (this.#resultsInOrder.length - this.#head > 1 && (this.#oldest as TaskResult).sequence < sequence) {
      this.#removeOldest(displaced);
    }
    return displaced.removed;
  }

  get #oldest(): TaskResult | undefined {
    return this.#resultsInOrder[this.#head];
  }

  get #newest(): TaskResult | undefined {
    return this.#resultsInOrder.at(-1);
  }

  #forgetSteps(displaced: Displaced): void {
    while (this.#resultsInOrder.length > this.#head) this.#removeOldest(displaced);
  }

  #removeOldest(displaced: Displaced): void {
    const oldest = this.#oldest as TaskResult;
    this.#head += 1;
    if (this.#head > this.#limits.resultsMax) {
      this.#resultsInOrder = this.#resultsInOrder.slice(this.#head);
      this.#head = 0;
    }
    if (this.#isKept(oldest)) return;
    this.#remove(oldest, displaced);
  }

  /** Whether the result is kept however many steps follow: it is dead-lettered, the last merge, or an unsettled message's. */
  #isKept(result: TaskResult): boolean {
    return this.#aside.get(result.task) === result || result === this.#lastMerge || this.#messages.keeps(result);
  }

  #keepMerge(result: TaskResult, displaced: Displaced): void {
    const before = this.#lastMerge;
    this.#lastMerge = result;
    if (before !== undefined && this.#placeOf(before.sequence) < 0) this.#remove(before, displaced);
  }

  #remove(result: TaskResult, displaced: Displaced): void {
    displaced.removed.push(result);
    if (this.#byTask.get(result.task) === result) this.#byTask.delete(result.task);
    this.#valuesFor(result).drop(result);
  }

  #valuesFor({ settledBelow }: TaskResult): ResultValues {
    return settledBelow === undefined ? this.#values : this.#messageValues;
  }

  /** Handles a result that is no longer kept for its sender. */
  #letGoMessage({ result, isOver }: LetGo, displaced: Displaced): void {
    if (this.#isKept(result)) return;
    if (result.sequence < (this.#oldest?.sequence ?? 0)) {
      if (!displaced.removed.includes(result)) this.#remove(result, displaced);
    } else if (isOver && this.#byTask.get(result.task) === result) this.#byTask.delete(result.task);
  }

  /** The number of older steps in the range; sequence numbers have no gaps. */
  #placeOf(sequence: number): number {
    return sequence - (this.#oldest as TaskResult).sequence;
  }

  /** Replaces the result of a step with `after`. */
  #replace(before: TaskResult, after: TaskResult, displaced: Displaced): void {
    const place = this.#placeOf(before.sequence);
    if (before === this.#lastMerge) this.#lastMerge = after;
    else if (place < 0 && !this.#messages.keeps(before)) {
      displaced.removed.push(before);
      if (this.#byTask.get(before.task) === before) this.#byTask.delete(before.task);
      return;
    }
    this.#messages.replace(before, after);
    if (this.#byTask.get(before.task) === before) this.#byTask.set(before.task, after);
    if (place >= 0) this.#resultsInOrder[this.#head + place] = after;
    displaced.stripped.push(after);
  }

  // ---- dead-lettered tasks ----

  #setAside(result: TaskResult, displaced: Displaced): void {
    this.#aside.set(result.task, result);
    this.#asideBytes += result.aside?.payload.byteLength ?? 0;
    for (const oldest of this.#aside.values()) {
      if (this.#aside.size <= this.#limits.asideMax && this.#asideBytes <= limits.asideBytesMax) break;
      if (oldest === result) break;
      this.#letGo(oldest);
      // A dead-lettered task that is displaced is over: it counts as cancelled and never takes effect.
      const { aside: _, ...rest } = oldest;
      this.#replace(oldest, { ...rest, cancelled: true }, displaced);
    }
  }

  /** A dead-lettered task has a newer step, so the older step is no longer kept for it. */
  #takeBack(task: string, displaced: Displaced): void {
    const older = this.#aside.get(task);
    if (older === undefined) return;
    this.#letGo(older);
    if (this.#oldest === undefined || older.sequence < this.#oldest.sequence) displaced.removed.push(older);
    else
      this.#replace(
        older,
        { task, sequence: older.sequence, ok: false, value: noBytes, valueDropped: false, tries: 0 },
        displaced,
      );
  }

  #letGo(result: TaskResult): void {
    this.#aside.delete(result.task);
    this.#asideBytes -= result.aside?.payload.byteLength ?? 0;
  }

  /** All known results, oldest first. */
  all(): TaskResult[] {
    const from = this.#oldest?.sequence ?? Number.POSITIVE_INFINITY;
    const kept = new Set([...this.#aside.values(), ...this.#messages.values()]);
    if (this.#lastMerge !== undefined) kept.add(this.#lastMerge);
    const older = [...kept].filter(({ sequence }) => sequence < from).sort((a, b) => a.sequence - b.sequence);
    return [...older, ...this.#resultsInOrder.slice(this.#head)];
  }

  /** The steps after a sequence; undefined when some of them are dropped already. */
  after(sequence: number): TaskResult[] | undefined {
    const oldest = this.#oldest;
    if (oldest === undefined || oldest.sequence > sequence + 1) return undefined;
    return this.#resultsInOrder.slice(this.#head + this.#placeOf(sequence + 1));
  }
}

import { limits } from '../../kernel/model/settings.ts';
import type { TaskResult } from '../../kernel/wire/message.ts';
import { noBytes } from '../../lib/text.ts';
import { kindOf, type MessageName, readMessageId, type TaskLimits, taskLimits } from '../model/task.ts';
import type { QueuedTask } from './task-queue.ts';

/** Older results that change when a result is added. */
interface Displaced {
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
export function isAnswered({ retry, wasInterrupted }: QueuedTask, known: TaskResult): boolean {
  if (isOver(known) || known.aside === undefined) return isOver(known);
  return retry === '' || (known.aside.retriedBy === retry && wasInterrupted === undefined);
}

/**
 * The deduplication table of an agent: results by task id, so that a resent task gets the same answer and takes effect
 * once. It retains the latest `resultsMax` steps, and the latest `resultsBytesMax` bytes of their values. Beyond that
 * window it retains the latest `asideMax` dead letters, the latest merge of a branch, and the results of messages until
 * they are settled. Eviction is deterministic, so all replicas agree.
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
  readonly #deadLetters = new Map<string, TaskResult>();
  #deadLetterBytes = 0;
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
    return [...this.#deadLetters.values()];
  }

  /** Adds the result of the newest step. */
  add(result: TaskResult): Displaced {
    const displaced: Displaced = { removed: [], stripped: [] };
    // After a gap, the steps before it are forgotten. Dead-lettered tasks and unsettled messages among them stay known.
    if (this.#newest !== undefined && result.sequence !== this.#newest.sequence + 1) this.#forgetSteps(displaced);
    this.#supersedeDeadLetter(result.task, displaced);
    this.#byTask.set(result.task, result);
    this.#resultsInOrder.push(result);
    this.#valuesFor(result).add(result);
    for (const gone of this.#messages.add(result)) this.#releaseMessage(gone, displaced);
    if (result.aside !== undefined) this.#addDeadLetter(result, displaced);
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
    if (this.#isRetained(oldest)) return;
    this.#remove(oldest, displaced);
  }

  /** Whether the result is kept however many steps follow: it is dead-lettered, the last merge, or an unsettled message's. */
  #isRetained(result: TaskResult): boolean {
    return this.#deadLetters.get(result.task) === result || result === this.#lastMerge || this.#messages.keeps(result);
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
  #releaseMessage({ result, isOver }: Released, displaced: Displaced): void {
    if (this.#isRetained(result)) return;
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

  #addDeadLetter(result: TaskResult, displaced: Displaced): void {
    this.#deadLetters.set(result.task, result);
    this.#deadLetterBytes += result.aside?.payload.byteLength ?? 0;
    for (const oldest of this.#deadLetters.values()) {
      if (this.#deadLetters.size <= this.#limits.asideMax && this.#deadLetterBytes <= limits.asideBytesMax) break;
      if (oldest === result) break;
      this.#removeDeadLetter(oldest);
      // A dead-lettered task that is displaced is over: it counts as cancelled and never takes effect.
      const { aside: _, ...rest } = oldest;
      this.#replace(oldest, { ...rest, cancelled: true }, displaced);
    }
  }

  /** A dead-lettered task has a newer step, so the older step is no longer kept for it. */
  #supersedeDeadLetter(task: string, displaced: Displaced): void {
    const older = this.#deadLetters.get(task);
    if (older === undefined) return;
    this.#removeDeadLetter(older);
    if (this.#oldest === undefined || older.sequence < this.#oldest.sequence) displaced.removed.push(older);
    else
      this.#replace(
        older,
        { task, sequence: older.sequence, ok: false, value: noBytes, valueDropped: false, tries: 0 },
        displaced,
      );
  }

  #removeDeadLetter(result: TaskResult): void {
    this.#deadLetters.delete(result.task);
    this.#deadLetterBytes -= result.aside?.payload.byteLength ?? 0;
  }

  /** All known results, oldest first. */
  all(): TaskResult[] {
    const from = this.#oldest?.sequence ?? Number.POSITIVE_INFINITY;
    const kept = new Set([...this.#deadLetters.values(), ...this.#messages.values()]);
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

interface SenderResults {
  /** All messages of this sender from steps below this one have settled. */
  below: number;
  /** Results of the sender's other messages, as far as they have arrived, by task id, each with the sender's step. */
  results: Map<string, { result: TaskResult; step: number }>;
}

/** An incoming message, as its sender's host gives it. */
interface MessageAsk {
  task: string;
  /**
   * The sender's step below which its earlier messages have settled; missing for a task that is no message.
   */
  settledBelow?: number | undefined;
}

/** A result that is no longer kept for its sender. */
interface Released {
  result: TaskResult;
  /** The sender said that the message has settled: if it arrives again, it counts as done. */
  isOver: boolean;
}

/**
 * Results of messages from other agents, retained until their senders have settled them. Every message carries its
 * sender's low-water mark, `settledBelow`. The newest result of each sender is always retained and stores that mark, so
 * that reloading the results from disk yields the same table.
 *
 * Forgetting by age would need a time that no sender exceeds, and an agent may be idle for hours between two attempts.
 * Beyond the limit for all senders, the oldest results are remembered only as long as those of clients' tasks.
 */
class MessageResults {
  readonly #ofSenderMax: number;
  readonly #senders = new Map<string, SenderResults>();
  /** Results of all senders, oldest first. */
  readonly #all = new Map<string, TaskResult>();
  /** The latest `settledBelow` of messages that have no result yet, by sender. */
  readonly #settledBelow = new Map<string, number>();

  constructor(ofSenderMax: number) {
    this.#ofSenderMax = ofSenderMax;
  }

  /** Records the `settledBelow` of a message, for the step that the message leads to. */
  hear({ task, settledBelow }: MessageAsk): void {
    const message = settledBelow === undefined ? undefined : readMessageId(task);
    if (message === undefined || settledBelow === undefined) return;
    const { sender } = message;
    const below = Math.max(settledBelow, this.#settledBelow.get(sender) ?? 0);
    this.#settledBelow.delete(sender);
    this.#settledBelow.set(sender, below);
    if (this.#settledBelow.size <= limits.messageResultsMax) return;
    for (const oldest of this.#settledBelow.keys()) {
      this.#settledBelow.delete(oldest);
      break;
    }
  }

  /** Whether the sender said that this message has settled. */
  isSettled(task: string): boolean {
    const message = readMessageId(task);
    return message !== undefined && message.step < (this.#senders.get(message.sender)?.below ?? 0);
  }

  /**
   * Whether the sender has reached its limit of unsettled results. The sender's oldest unsettled message always passes,
   * since the results of the others are kept until it has settled.
   */
  isFullFor(task: string): boolean {
    const message = readMessageId(task);
    if (message === undefined || this.#all.has(task)) return false;
    const { sender, step } = message;
    const { results, below } = this.#senders.get(sender) ?? nobody;
    const from = Math.max(below, this.#settledBelow.get(sender) ?? 0);
    if (step <= from) return false;
    let kept = 0;
    for (const other of results.values()) if (other.step >= from) kept += 1;
    return kept >= this.#ofSenderMax;
  }

  /** The step's result with the `settledBelow` of its sender. Results of other tasks stay as they are. */
  marked(result: TaskResult): TaskResult {
    const message = readMessageId(result.task);
    const below = message && this.#belowOf(message);
    return below === undefined ? result : { ...result, settledBelow: below };
  }

  #belowOf({ sender, step }: MessageName): number | undefined {
    const heard = this.#settledBelow.get(sender);
    const known = this.#senders.get(sender)?.below;
    if (heard === undefined && known === undefined) return undefined;
    // No higher than the message's own step, so that its result is kept as well.
    return Math.min(step, Math.max(heard ?? 0, known ?? 0));
  }

  // ---- what is kept ----

  keeps(result: TaskResult): boolean {
    return this.#all.get(result.task) === result;
  }

  /** Replaces the result of a step with `after`. */
  replace(before: TaskResult, after: TaskResult): void {
    if (!this.keeps(before)) return;
    this.#all.set(after.task, after);
    const { sender = '', step = 0 } = readMessageId(after.task) ?? {};
    this.#senders.get(sender)?.results.set(after.task, { result: after, step });
  }

  /** Adds the result of the newest step. Returns the results that are no longer kept for a sender. */
  add(result: TaskResult): Released[] {
    const { settledBelow, endedSender } = result;
    if (endedSender !== undefined) return this.#forget(endedSender);
    const message = settledBelow === undefined ? undefined : readMessageId(result.task);
    if (message === undefined || settledBelow === undefined) return [];
    return this.#keep(message, settledBelow, result);
  }

  #keep({ sender: name, step }: MessageName, below: number, result: TaskResult): Released[] {
    const gone: Released[] = [];
    const sender = this.#senders.get(name) ?? { below: 0, results: new Map() };
    this.#senders.set(name, sender);
    const before = sender.results.get(result.task);
    if (before !== undefined) gone.push({ result: before.result, isOver: false });
    // Deleting the entry first moves it to the end, where the newest result belongs.
    this.#all.delete(result.task);
    this.#all.set(result.task, result);
    sender.results.set(result.task, { result, step });
    if (below > sender.below) {
      sender.below = below;
      for (const other of sender.results.values()) {
        if (other.step >= below) continue;
        this.#remove(name, other.result);
        gone.push({ result: other.result, isOver: true });
      }
    }
    if (this.#all.size > limits.messageResultsMax) gone.push(...this.#releaseOldest());
    return gone;
  }

  #releaseOldest(): Released[] {
    for (const [task, result] of this.#all) {
      this.#remove(readMessageId(task)?.sender ?? '', result);
      return [{ result, isOver: false }];
    }
    return [];
  }

  #forget(name: string): Released[] {
    const results = [...(this.#senders.get(name)?.results.values() ?? [])].map(({ result }) => result);
    for (const result of results) this.#remove(name, result);
    this.#settledBelow.delete(name);
    return results.map((result) => ({ result, isOver: false }));
  }

  #remove(name: string, { task }: TaskResult): void {
    const sender = this.#senders.get(name);
    this.#all.delete(task);
    sender?.results.delete(task);
    if (sender?.results.size === 0) this.#senders.delete(name);
  }

  /** Senders of which a result is kept. */
  senders(): string[] {
    return [...this.#senders.keys()];
  }

  /** All kept results, oldest first. */
  values(): IterableIterator<TaskResult> {
    return this.#all.values();
  }
}

const nobody: SenderResults = { below: 0, results: new Map() };

/** Results that have a value, oldest first, and the total size of these values. */
class ResultValues {
  readonly #bytesMax: number;
  readonly #resultsWithValue = new Map<string, TaskResult>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(result: TaskResult): void {
    this.drop(this.#resultsWithValue.get(result.task) ?? result);
    if (result.value.byteLength === 0) return;
    this.#resultsWithValue.set(result.task, result);
    this.#bytes += result.value.byteLength;
  }

  drop(result: TaskResult): void {
    if (this.#resultsWithValue.get(result.task) !== result) return;
    this.#bytes -= result.value.byteLength;
    this.#resultsWithValue.delete(result.task);
  }

  /** Drops the oldest results until the rest is within the limit, and returns the dropped ones. */
  dropOldest(): TaskResult[] {
    // This check saves time: to reach the oldest entry of a map, the iterator skips all entries that were deleted
    // before it.
    if (this.#bytes <= this.#bytesMax) return [];
    const dropped: TaskResult[] = [];
    for (const oldest of this.#resultsWithValue.values()) {
      this.drop(oldest);
      dropped.push(oldest);
      if (this.#bytes <= this.#bytesMax) break;
    }
    return dropped;
  }
}

/** Number of samples, so that ages are accurate to 1/64 of the maximum age. */
const marksMax = 64;

/**
 * Approximate times of an agent's steps on this host's clock, for forgetting results by age. A new host does not know
 * the ages, so it keeps the results that it took over for the full time again.
 */
export class ResultAges {
  readonly #ageMsMax: number;
  #marks: { sequence: number; atMs: number }[] = [];
  #keptFrom = 0;

  constructor(ageMsMax: number) {
    this.#ageMsMax = ageMsMax;
  }

  /** Forgets all ages, as another instance took over. */
  restart(): void {
    this.#marks = [];
    this.#keptFrom = 0;
  }

  /** Steps below this one are older than the maximum age. */
  get retainedFrom(): number {
    return this.#keptFrom;
  }

  /** Records the newest step at this time. To be called from time to time. */
  note(nowMs: number, sequence: number): void {
    const last = this.#marks.at(-1);
    if (last === undefined || nowMs - last.atMs >= this.#ageMsMax / marksMax)
      this.#marks.push({ sequence, atMs: nowMs });
    for (let [first] = this.#marks; first !== undefined && nowMs - first.atMs > this.#ageMsMax; [first] = this.#marks) {
      this.#keptFrom = first.sequence + 1;
      this.#marks.shift();
    }
  }
}

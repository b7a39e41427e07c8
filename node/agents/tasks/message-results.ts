import { limits } from '../../kernel/model/settings.ts';
import type { TaskResult } from '../../kernel/wire/message.ts';
import { type MessageName, readMessageId } from '../model/task-id.ts';

interface SenderResults {
  /** All messages of this sender from steps below this one have settled. */
  below: number;
  /** Results of the sender's other messages, as far as they have arrived, by task id, each with the sender's step. */
  results: Map<string, { result: TaskResult; step: number }>;
}

/** An incoming message, as its sender's host gives it. */
export interface MessageAsk {
  task: string;
  /**
   * The sender's step below which its earlier messages have settled; missing for a task that is no message.
   */
  settledBelow?: number | undefined;
}

/** A result that is no longer kept for its sender. */
export interface LetGo {
  result: TaskResult;
  /** The sender said that the message has settled: if it arrives again, it counts as done. */
  isOver: boolean;
}

/**
 * Results of tasks that other agents sent. A result is kept until its sender no longer needs it: every message says
 * from which step on its sender still has messages under way here, and all messages from earlier steps have settled.
 * The newest result of each sender is always kept, with the step that it told, so that a node which reads the results
 * from disk comes to the same table.
 */
export class MessageResults {
  readonly #ofSenderMax: number;
  readonly #senders = new Map<string, SenderResults>();
  /** Results of all senders, oldest first. */
  readonly #all = new Map<string, TaskResult>();
  /** The latest `settledBelow` of messages that have no result yet, by sender. */
  readonly #settledBelow = new Map<string, number>();

  constructor(ofSenderMax: number) {
    this.#ofSenderMax = ofSenderMax;
  }

  /** Notes the `settledBelow` of a message, for the step that the message leads to. */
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
   * Whether the limit of unsettled results for this sender is reached. The sender's oldest unsettled message always
   * passes, since the results of the others are kept until it has settled.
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
  add(result: TaskResult): LetGo[] {
    const { settledBelow, endedSender } = result;
    if (endedSender !== undefined) return this.#forget(endedSender);
    const message = settledBelow === undefined ? undefined : readMessageId(result.task);
    if (message === undefined || settledBelow === undefined) return [];
    return this.#keep(message, settledBelow, result);
  }

  #keep({ sender: name, step }: MessageName, below: number, result: TaskResult): LetGo[] {
    const gone: LetGo[] = [];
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
    if (this.#all.size > limits.messageResultsMax) gone.push(...this.#letGoOldest());
    return gone;
  }

  #letGoOldest(): LetGo[] {
    for (const [task, result] of this.#all) {
      this.#remove(readMessageId(task)?.sender ?? '', result);
      return [{ result, isOver: false }];
    }
    return [];
  }

  #forget(name: string): LetGo[] {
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

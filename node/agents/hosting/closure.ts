import type { Context } from '../../kernel/interface/context.ts';
import { drainMs } from '../model/branch.ts';
import { isFlush, kindOf, type TaskKind } from '../model/task.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';
import type { MailReader } from '../tasks/mail-table.ts';

/** Whether a task only continues work that the agent has: the reply to its message, or a flush of its journal. */
const isContinuation = (kind: TaskKind): boolean => kind.type === 'reply' || isFlush(kind);

/** A report that waits for the closure of log index `closedAt`, and then for the drain. */
interface Waiter {
  closedAt: number;
  /** When the leader stops waiting for the report, ms. */
  untilMs: number;
  resume(): void;
}

/**
 * Keeps new work from an agent whose deletion is being decided. The code keeps running, so a deletion that is called off
 * has only delayed tasks. A closed agent without work stays without work: that makes its host's report final.
 */
export class Closure {
  readonly #context: Pick<Context, 'nowMs' | 'settings'>;
  readonly #instance: { readonly mailTable: Pick<MailReader, 'counts'> };
  readonly #tasks: Pick<AgentTasks, 'length' | 'view'>;
  #index: number | undefined;
  #drainedMs = 0;
  #waiters: Waiter[] = [];

  constructor(
    context: Pick<Context, 'nowMs' | 'settings'>,
    instance: { readonly mailTable: Pick<MailReader, 'counts'> },
    tasks: Pick<AgentTasks, 'length' | 'view'>,
  ) {
    this.#context = context;
    this.#instance = instance;
    this.#tasks = tasks;
  }

  /** Whether the closure of this log index, or a later one, is in force. After an earlier one the agent was open again. */
  isInForce(closedAt: number): boolean {
    return this.#index !== undefined && this.#index >= closedAt;
  }

  /** Number of tasks that were admitted before the closure, and are queued or running. */
  get tasksLeft(): number {
    const { running, first } = this.#tasks.view();
    return this.#tasks.length - [running, ...first].filter((each) => each && isContinuation(kindOf(each.task))).length;
  }

  /** Whether a new task has to be refused. Its entry node sends it again. */
  refuses(kind: TaskKind): boolean {
    return this.#index !== undefined && !isContinuation(kind);
  }

  /** Follows the log. */
  follow(index: number | undefined): void {
    if (index === this.#index) return;
    this.#index = index;
    this.#drainedMs = this.#context.nowMs + drainMs(this.#context.settings);
    if (index === undefined) this.endWait();
    else this.look();
  }

  /**
   * Calls `resume` when the closed agent has neither tasks nor messages, when the time for that is over, or the closure ends.
   * The leader's question may overtake the commit of the closure, and a refusal would delay the deletion by a retry.
   */
  whenDrained(closedAt: number, ttlMs: number, resume: () => void): void {
    this.#waiters.push({ closedAt, untilMs: this.#context.nowMs + ttlMs, resume });
    this.look();
  }

  look(): void {
    if (this.#waiters.length === 0) return;
    const { nowMs } = this.#context;
    const isOver = nowMs >= this.#drainedMs || (this.#instance.mailTable.counts.messages === 0 && this.tasksLeft === 0);
    this.#release(({ closedAt, untilMs }) => nowMs >= untilMs || (isOver && this.isInForce(closedAt)));
  }

  endWait(): void {
    this.#release(() => true);
  }

  #release(isDue: (waiter: Waiter) => boolean): void {
    const due = this.#waiters.filter(isDue);
    this.#waiters = this.#waiters.filter((waiter) => !isDue(waiter));
    for (const { resume } of due) resume();
  }
}

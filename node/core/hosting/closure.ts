import { isFlushTask } from '../hub/inbox-name.ts';
import type { Context } from '../interface/context.ts';
import { drainMs } from '../model/deletion.ts';
import type { Mailbox } from '../model/mailbox.ts';
import { isReplyTask } from '../model/message-id.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';

/** Whether a task only continues work that the agent has: the reply to its message, or a flush of its journal. */
const isContinuation = (task: string): boolean => isReplyTask(task) || isFlushTask(task);

/**
 * Keeps new work from an agent whose deletion is being decided. The code keeps running, so a deletion that is called off
 * has only delayed tasks. A closed agent without work stays without work: that makes its host's report final.
 */
export class Closure {
  readonly #context: Pick<Context, 'nowMs' | 'settings'>;
  readonly #instance: { readonly mailbox: Mailbox };
  readonly #tasks: Pick<AgentTasks, 'length' | 'view'>;
  #index: number | undefined;
  #drainedMs = 0;
  readonly #waiters: (() => void)[] = [];

  constructor(
    context: Pick<Context, 'nowMs' | 'settings'>,
    instance: { readonly mailbox: Mailbox },
    tasks: Pick<AgentTasks, 'length' | 'view'>,
  ) {
    this.#context = context;
    this.#instance = instance;
    this.#tasks = tasks;
  }

  /** The log index at which the agent was closed; undefined while it is open. */
  get index(): number | undefined {
    return this.#index;
  }

  /** Number of tasks that were admitted before the closure, and are queued or running. */
  get tasksLeft(): number {
    const { running, first } = this.#tasks.view();
    return this.#tasks.length - [running, ...first].filter((each) => each && isContinuation(each.task)).length;
  }

  /** Whether a new task has to be refused. Its entry node sends it again. */
  refuses(task: string): boolean {
    return this.#index !== undefined && !isContinuation(task);
  }

  /** Follows the log. */
  follow(index: number | undefined): void {
    if (index === this.#index) return;
    this.#index = index;
    this.#drainedMs = this.#context.nowMs + drainMs(this.#context.settings);
    this.endWait();
  }

  /** Calls `then` when the agent has neither tasks nor messages, when the time for that is over, or the closure ends. */
  whenDrained(then: () => void): void {
    this.#waiters.push(then);
    this.look();
  }

  look(): void {
    if (this.#waiters.length === 0) return;
    const isDrained = this.#instance.mailbox.letters.length === 0 && this.tasksLeft === 0;
    if (isDrained || this.#index === undefined || this.#context.nowMs >= this.#drainedMs) this.endWait();
  }

  endWait(): void {
    for (const then of this.#waiters.splice(0)) then();
  }
}

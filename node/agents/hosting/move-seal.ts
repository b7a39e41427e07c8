import type { Context } from '../../kernel/interface/context.ts';
import type { TaskKind } from '../model/task.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';
import type { MailReader } from '../tasks/mail-table.ts';

/** The instance that is sealed. */
export interface SealHost {
  readonly mailTable: Pick<MailReader, 'counts'>;
  /** Stops the code and refuses all tasks. */
  suspend(): void;
  resume(): void;
}

/** Time in which an agent may finish its waiting tasks and deliver its messages before it is sealed, ms. */
const drainMs = 2_000;

/**
 * Seals an agent that moves to or from another cluster. A sealed instance runs no code and takes no step, so its
 * rows are final, and its replicas keep them as they keep any others.
 *
 * An instance that runs is drained first. It takes no new tasks but the replies to its own messages, since a message
 * that is still in the mailbox may not reach its receiver from the other cluster. A running task is never cut short.
 */
export class MoveSeal {
  readonly #context: Pick<Context, 'nowMs'>;
  readonly #instance: SealHost;
  readonly #tasks: Pick<AgentTasks, 'activity' | 'length' | 'pump'>;
  #move: number | undefined;
  #drainedMs = 0;
  #isSealed = false;
  #onDrained: (() => void) | undefined;

  constructor(
    context: Pick<Context, 'nowMs'>,
    instance: SealHost,
    tasks: Pick<AgentTasks, 'activity' | 'length' | 'pump'>,
  ) {
    this.#context = context;
    this.#instance = instance;
    this.#tasks = tasks;
  }

  /** The move for which the instance is sealed; undefined while it runs or is drained. */
  get sealedFor(): number | undefined {
    return this.#isSealed ? this.#move : undefined;
  }

  /** Whether waiting tasks may no longer begin. */
  get holds(): boolean {
    return this.#move !== undefined && this.#context.nowMs >= this.#drainedMs;
  }

  /** Whether a new task has to be refused. Its entry node keeps it until the move has ended. */
  refuses({ type }: TaskKind): boolean {
    return this.#move !== undefined && type !== 'reply';
  }

  /** Follows the log. `hasCode`: the code has been started; otherwise there is nothing to drain. */
  follow(move: number | undefined, hasCode: boolean): void {
    if (move === this.#move) return;
    this.#move = move;
    this.#drainedMs = this.#context.nowMs + drainMs;
    if (move === undefined) this.#lift();
    else if (!hasCode) this.#seal();
    this.endWait();
  }

  /**
   * Calls `then` when the drain for this move has ended in any way. Returns false if there is no such drain. Only
   * home's leader asks, so the latest request replaces the earlier one.
   */
  awaitDrain(move: number, then: () => void): boolean {
    if (move !== this.#move || this.#isSealed) return false;
    this.#onDrained = then;
    return true;
  }

  endWait(): void {
    const then = this.#onDrained;
    this.#onDrained = undefined;
    then?.();
  }

  /** Seals an active instance that is drained. */
  look(): void {
    if (this.#move === undefined || this.#isSealed || this.#tasks.activity !== 'idle') return;
    if (this.holds || (this.#tasks.length === 0 && this.#instance.mailTable.counts.messages === 0)) this.#seal();
  }

  #seal(): void {
    this.#isSealed = true;
    this.#instance.suspend();
    this.endWait();
  }

  #lift(): void {
    if (this.#isSealed) this.#instance.resume();
    this.#isSealed = false;
    this.#tasks.pump();
  }
}

import type { Context } from '../../kernel/interface/context.ts';
import { Checkpoint } from '../../kernel/wire/messages.ts';
import type { Mailbox } from '../model/mailbox.ts';
import type { TaskKind } from '../model/task.ts';
import type { StoredStep } from '../replication/replica-store.ts';
import type { AgentTasks } from '../tasks/agent-tasks.ts';

/** A piece of a sealed agent's `Checkpoint`, which has `total` bytes. */
export interface CheckpointPiece {
  total: number;
  bytes: Uint8Array;
}

/** The instance that is sealed. */
export interface SealHost {
  readonly mailbox: Mailbox;
  /** Stops the code and refuses all tasks. */
  suspend(): void;
  resume(): void;
}

/** Time in which an agent may finish its waiting tasks and deliver its messages before it is sealed, ms. */
const drainMs = 2_000;

/**
 * Seals an agent that moves to or from another cluster. A sealed instance runs no code and takes no step, so its
 * checkpoint is final, and its replicas keep that checkpoint as they keep any other.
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
  /** The encoded checkpoint, while it is being read. */
  #encoded: { epoch: number; bytes: Uint8Array } | undefined;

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
    this.#encoded = undefined;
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
    if (this.holds || (this.#tasks.length === 0 && this.#instance.mailbox.letters.length === 0)) this.#seal();
  }

  /** A piece of the final checkpoint, from `offset` on. */
  piece({ epoch, sequence, state, results }: StoredStep, offset: number, bytesMax: number): CheckpointPiece {
    if (this.#encoded?.epoch !== epoch) {
      const bytes = Checkpoint.encode({ epoch, sequence, state: state.slice(0, state.length), results });
      this.#encoded = { epoch, bytes };
    }
    const { bytes } = this.#encoded;
    return { total: bytes.byteLength, bytes: bytes.slice(offset, offset + bytesMax) };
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

import type { Done, Operation } from '../../kernel/interface/operation.ts';
import type { Registry } from '../../kernel/registry.ts';

/**
 * Delays the messages of this node's agents, and their answers, while a backup takes its cut. To an agent that is a slow
 * network. What waits here is limited by the messages that each agent may have in flight, and by the few requests that
 * each open write or read of a blob has.
 */
export class MessageHold {
  readonly #backups = new Set<string>();
  #waiting: (() => void)[] = [];

  has(backup: string): boolean {
    return this.#backups.has(backup);
  }

  begin(backup: string): void {
    this.#backups.add(backup);
  }

  end(backup: string): void {
    if (!this.#backups.delete(backup) || this.#backups.size > 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const run of waiting) run();
  }

  /** Runs a function now, or when the last hold has ended. */
  pass(run: () => void): void {
    if (this.#backups.size === 0) run();
    else this.#waiting.push(run);
  }

  /**
   * Delays `done` if a storage agent answers the operation. Otherwise a step could refer to a blob that was written after
   * the capture of its shard, and be captured itself. A query, too, may tell a writer that its blob is there.
   */
  ifForStorage(modules: Registry, operation: Operation, done: Done): Done {
    const isForAgent = operation.type === 'task' || operation.type === 'query';
    return isForAgent && modules.systemTypeOf(operation.agent)?.isStorage
      ? (outcome) => this.pass(() => done(outcome))
      : done;
  }
}

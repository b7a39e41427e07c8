/**
 * Delays the messages of this node's agents, and their answers, while a backup takes its cut. To an agent that is a slow
 * network. What waits here is limited by the messages that each agent may have in flight.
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
}

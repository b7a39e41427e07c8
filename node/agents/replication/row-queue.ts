import type { Outbox } from '../../kernel/interface/outbox.ts';
import type { RowSnapshot, RowStore, TableWrite, TableWritten } from '../../kernel/interface/row-store.ts';

/** The writes of a node to its tables of rows that are not durable yet, and the snapshots of these tables. */
export class RowQueue {
  readonly store: RowStore;
  readonly #out: Outbox;
  readonly #pending: ((tables: TableWritten[]) => void)[] = [];
  #shared: { snapshot: RowSnapshot; users: number } | undefined;

  constructor(store: RowStore, out: Outbox) {
    this.store = store;
    this.#out = out;
  }

  /** The write begins when all records so far are durable, so rows are never ahead of the log that explains them. */
  write(writes: TableWrite[], done: (tables: TableWritten[]) => void = () => {}): void {
    this.#pending.push(done);
    this.#out.push({ type: 'writeRows', writes });
  }

  onWritten(tables: TableWritten[]): void {
    this.#shared = undefined;
    this.#pending.shift()?.(tables);
  }

  /** A backup pins thousands of agents at once, so they share a snapshot until the next write is confirmed. */
  snapshot(): { snapshot: RowSnapshot; release(): void } {
    const shared = (this.#shared ??= { snapshot: this.store.snapshot(), users: 0 });
    shared.users += 1;
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      if (--shared.users > 0) return;
      if (this.#shared === shared) this.#shared = undefined;
      shared.snapshot.close();
    };
    return { snapshot: shared.snapshot, release };
  }
}

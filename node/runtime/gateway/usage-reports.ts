import { randomUUID } from 'node:crypto';
import type { Operation, Outcome } from '../../core/interface/operation.ts';
import {
  addedRows,
  rowsOfBatchMax,
  type UsageBatch,
  type UsageRow,
  usageKeyOf,
  usageRowsMax,
} from '../../core/model/gateway/usage-ledger.ts';
import type { NodeId } from '../../core/wire/message.ts';

/** Collects what this node's calls have cost, and brings it into the log in batches. */
export class UsageReports {
  readonly #node: NodeId;
  readonly #ask: (operation: Operation) => Promise<Outcome>;
  readonly #rows = new Map<string, UsageRow>();
  /** The batch that may not be in the log yet. */
  #batch: UsageBatch | undefined;
  #isSending = false;

  constructor(node: NodeId, ask: (operation: Operation) => Promise<Outcome>) {
    this.#node = node;
    this.#ask = ask;
  }

  add(given: UsageRow): void {
    const row = this.#rows.size < usageRowsMax ? given : { ...given, agent: '' };
    const key = `${row.day} ${usageKeyOf(row)}`;
    this.#rows.set(key, addedRows(row, this.#rows.get(key)));
  }

  /** To be called each second. */
  async send(): Promise<void> {
    if (this.#isSending || (this.#batch === undefined && this.#rows.size === 0)) return;
    this.#batch ??= this.#nextBatch();
    this.#isSending = true;
    const outcome = await this.#ask({ type: 'reportUsage', ...this.#batch });
    this.#isSending = false;
    if (outcome.ok) this.#batch = undefined;
  }

  #nextBatch(): UsageBatch {
    const taken = [...this.#rows].slice(0, rowsOfBatchMax);
    for (const [key] of taken) this.#rows.delete(key);
    return { node: this.#node, id: randomUUID(), rows: taken.map(([, row]) => row) };
  }
}

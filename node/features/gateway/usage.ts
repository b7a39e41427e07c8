import type { NodeId } from '../../kernel/wire/message.ts';
import type { UsageBatch, UsageRow } from './schemas.ts';
import { agentsOfDayMax, formerMembersMax, usageDaysMax, usageRowsMax } from './settings.ts';

export interface StoredUsage {
  rows: UsageRow[];
  batches: [NodeId, string][];
}

export const usageKeyOf = ({ agentType, agent }: UsageRow): string => `${agentType} ${agent}`;

export const addedRows = (row: UsageRow, before: UsageRow | undefined): UsageRow => ({
  day: row.day,
  agentType: row.agentType,
  agent: row.agent,
  requests: row.requests + (before?.requests ?? 0),
  inputTokens: row.inputTokens + (before?.inputTokens ?? 0),
  outputTokens: row.outputTokens + (before?.outputTokens ?? 0),
  usd: row.usd + (before?.usd ?? 0),
  ...((row.unpriced ?? before?.unpriced) !== undefined && { unpriced: (row.unpriced ?? 0) + (before?.unpriced ?? 0) }),
});

/** What the calls of models have cost, by day, type and agent. */
export class UsageLedger {
  readonly #days = new Map<string, Map<string, UsageRow>>();
  /** The id of each node's last batch, the newest last. Only `count` and migrations change the map. */
  readonly batches = new Map<NodeId, string>();

  /** From the oldest day on. */
  rows(): UsageRow[] {
    return [...this.#days.keys()].sort().flatMap((day) => [...(this.#days.get(day)?.values() ?? [])]);
  }

  /** A batch counts once, however often it comes, also from one of the last `formerMembersMax` forgotten members. */
  count({ node, id, rows }: UsageBatch, isMember: (node: NodeId) => boolean): void {
    if (this.batches.get(node) === id) return;
    const former = [...this.batches.keys().filter((other) => !isMember(other))];
    for (const other of former.slice(0, -formerMembersMax)) this.batches.delete(other);
    this.batches.delete(node);
    this.batches.set(node, id);
    for (const row of rows) {
      const day = this.#dayOf(row);
      const own = day.has(usageKeyOf(row)) || day.size < agentsOfDayMax ? row : { ...row, agent: '' };
      day.set(usageKeyOf(own), addedRows(own, day.get(usageKeyOf(own))));
    }
    this.#forgetOldDays();
  }

  /** Takes a row of a backup, unless the ledger has it. */
  restore(row: UsageRow): void {
    const day = this.#dayOf(row);
    if (!day.has(usageKeyOf(row))) day.set(usageKeyOf(row), addedRows(row, undefined));
    this.#forgetOldDays();
  }

  encode(): StoredUsage {
    return { rows: this.rows(), batches: [...this.batches] };
  }

  load({ rows, batches }: StoredUsage): void {
    this.#days.clear();
    this.batches.clear();
    for (const row of rows) this.#dayOf(row).set(usageKeyOf(row), row);
    for (const [node, id] of batches) this.batches.set(node, id);
  }

  #dayOf({ day }: UsageRow): Map<string, UsageRow> {
    const rows = this.#days.get(day) ?? new Map<string, UsageRow>();
    this.#days.set(day, rows);
    return rows;
  }

  #forgetOldDays(): void {
    let count = this.#days.values().reduce((sum, { size }) => sum + size, 0);
    for (const day of [...this.#days.keys()].sort()) {
      if (this.#days.size <= usageDaysMax && count <= usageRowsMax) return;
      count -= this.#days.get(day)?.size ?? 0;
      this.#days.delete(day);
    }
  }
}

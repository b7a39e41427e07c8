import { type RestoredReplica, rowsOnDisk } from '../../node/agents/replication/restored.ts';
import { compareSteps, isSamePosition, positionOf } from '../../node/agents/replication/step-log.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import type { RowTablesReader } from '../../node/kernel/interface/row-store.ts';
import { keys } from '../../node/kernel/log/records.ts';
import type { Position } from '../../node/kernel/wire/message.ts';
import { ReplicaHead, StepEntry } from '../../node/kernel/wire/messages.ts';
import type { Rows } from '../../node/lib/rows/rows.ts';

/** What a disk has of an agent. The position is the newest whole step that the replica has confirmed; epoch 0: none. */
export interface StoredReplica extends Position {
  sealedEpoch: number;
  /** Whether the replica claims to have the rows of that step. */
  isComplete: boolean;
}

/** A whole step that has reached a disk. */
export interface StoredStep extends Position {
  /** The entries that lead to it from the step before; none if it came with a copy of the rows. */
  entries: readonly StepEntry[];
  /** The rows that came with a copy. Valid only during the call of an observer. Reading may throw `RowsDamaged`. */
  copied?: Rows;
  /** The replica was sealed at a higher epoch before. It catches up on this step, and must not confirm it. */
  isLate: boolean;
}

/** The effect of one durable record on a replica. */
export interface ReplicaChange {
  agent: string;
  /** Undefined if the replica was deleted. */
  replica: StoredReplica | undefined;
  step?: StoredStep;
}

interface Log {
  head: ReplicaHead;
  /** By their numbers, in order. */
  entries: Map<number, StepEntry>;
  /** The highest number that an entry may have. */
  last: number;
}

const headPrefix = keys.replica('');
const stepPrefix = keys.step('', 0).slice(0, 'step/'.length);
const noStep: Position = { epoch: 0, sequence: 0, checksum: 0 };
const decoded = new WeakMap<Uint8Array, StepEntry>();

/** The agent whose log a record belongs to; undefined for other records. */
export const agentOfStep = (key: string): string | undefined =>
  key.startsWith(stepPrefix) ? key.slice(stepPrefix.length, key.lastIndexOf('/')) : undefined;

/** Decodes a stored entry, once for all observers. */
export const stepEntryOf = (value: Uint8Array): StepEntry =>
  decoded.getOrInsertComputed(value, () => StepEntry.decode(value));

/** The replicas on one disk, kept up to date with its records so that no checker has to search them. */
export class ReplicaLogs {
  readonly #tables: () => RowTablesReader;
  readonly #logs = new Map<string, Log>();

  constructor(tables: () => RowTablesReader) {
    this.#tables = tables;
  }

  agents(): string[] {
    return [...this.#logs.keys()];
  }

  get(agent: string): StoredReplica | undefined {
    const log = this.#logs.get(agent);
    return log && summaryOf(log);
  }

  records(agent: string): RestoredReplica | undefined {
    const log = this.#logs.get(agent);
    if (log === undefined) return undefined;
    return { head: log.head, first: (log.entries.keys().next().value ?? 1) - 1, entries: [...log.entries.values()] };
  }

  /** The rows at the last whole step; undefined if there is none, or they need a copy. Reading may throw `RowsDamaged`. */
  rows(agent: string): Rows | undefined {
    const records = this.records(agent);
    return records && rowsOnDisk(agent, records, this.#tables())?.rows;
  }

  /** Begins anew with all records of a disk. */
  reset(records: ReadonlyMap<string, Uint8Array>): void {
    this.#logs.clear();
    this.add([...records.keys()].sort().map((key) => ({ key, value: records.get(key) })));
  }

  /** Takes a durable batch, and returns its changes in their order. */
  add(writes: readonly Write[]): ReplicaChange[] {
    const changes: ReplicaChange[] = [];
    for (const { key, value } of writes) {
      const agent = agentOfStep(key);
      if (agent !== undefined) {
        const change = this.#onEntry(agent, Number(key.slice(key.lastIndexOf('/') + 1)), value && stepEntryOf(value));
        if (change !== undefined) changes.push(change);
      } else if (key.startsWith(headPrefix))
        changes.push(this.#onHead(key.slice(headPrefix.length), value && ReplicaHead.decode(value)));
    }
    return changes;
  }

  #open(agent: string): Log {
    return this.#logs.getOrInsertComputed(agent, () => ({ head: { sealedEpoch: 0 }, entries: new Map(), last: 0 }));
  }

  #onEntry(agent: string, number: number, entry: StepEntry | undefined): ReplicaChange | undefined {
    if (entry === undefined) return void this.#logs.get(agent)?.entries.delete(number);
    const log = this.#open(agent);
    log.entries.set(number, entry);
    log.last = number;
    if (entry.continues) return undefined;
    const entries = [entry];
    for (let at = number - 1; log.entries.get(at)?.continues; at--) entries.push(log.entries.get(at) as StepEntry);
    const step = { ...positionOf(entry), entries: entries.reverse(), isLate: entry.epoch < log.head.sealedEpoch };
    return { agent, replica: summaryOf(log), step };
  }

  #onHead(agent: string, head: ReplicaHead | undefined): ReplicaChange {
    if (head === undefined) {
      this.#logs.delete(agent);
      return { agent, replica: undefined };
    }
    const log = this.#open(agent);
    const before = log.head;
    log.head = head;
    const change = { agent, replica: summaryOf(log) };
    const { start, isIncomplete } = head;
    if (start === undefined || isIncomplete || !before.isIncomplete) return change;
    const copied = this.#tables().rows(agent);
    return { ...change, step: { ...start, entries: [], copied, isLate: start.epoch < before.sealedEpoch } };
  }
}

function summaryOf({ head, entries, last }: Log): StoredReplica {
  let tip: Position | undefined;
  for (let at = last, left = entries.size; tip === undefined && left > 0 && at > 0; at--) {
    const entry = entries.get(at);
    if (entry !== undefined) left -= 1;
    if (!entry?.continues) tip = entry;
  }
  tip ??= head.start;
  const kept = compareSteps(tip, head.promised) >= 0 ? tip : head.promised;
  const isComplete = head.isIncomplete !== true && isSamePosition(kept, tip);
  return { ...positionOf(kept ?? noStep), sealedEpoch: head.sealedEpoch, isComplete };
}

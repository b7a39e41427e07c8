import { isBranch, readInstanceName } from '../../../node/agents/model/branch.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { tableOf } from '../../../node/kernel/log/records.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type ReplicaRecord, TaskResult } from '../../../node/kernel/wire/messages.ts';
import type { Observer } from '../../engine/checker.ts';
import { rememberingLast, replicaPrefix, replicaRecordOf, resultPrefix } from './written.ts';

/** A write of an agent's result, or of the replica's record that makes the results before it part of a step. */
interface ResultWrite {
  agent: string;
  key: string;
  table: number;
  /** Undefined when the result was deleted. */
  result: TaskResult | undefined;
  record: ReplicaRecord | undefined;
}

/** Decodes the writes of a batch that concern results: once for all observers. */
export const resultWritesIn = rememberingLast((writes: readonly Write[]): ResultWrite[] => {
  const found: ResultWrite[] = [];
  for (const { key, value } of writes) {
    if (key.startsWith(resultPrefix)) {
      const agent = key.slice(resultPrefix.length, key.lastIndexOf('/'));
      const result = value && TaskResult.decode(value);
      found.push({ agent, key, table: tableOf(key), result, record: undefined });
    } else if (key.startsWith(replicaPrefix) && value !== undefined) {
      const record = replicaRecordOf(value);
      found.push({ agent: key.slice(replicaPrefix.length), key, table: record.table ?? 0, result: undefined, record });
    }
  }
  return found;
});

interface OnDisk<T> {
  epoch: number;
  table: number;
  /** Results by table and record key. */
  tables: Map<number, Map<string, T>>;
}

/** Task results on all disks. A result counts once a replica's record makes it part of a step. */
export class ResultsOnDisk<T> {
  readonly #read: (result: TaskResult) => T | undefined;
  /** By node and agent. */
  readonly #disks = new Map<NodeId, Map<string, OnDisk<T>>>();

  /** `read`: extracts the relevant part of a result; undefined for an irrelevant result. */
  constructor(read: (result: TaskResult) => T | undefined) {
    this.#read = read;
  }

  /** Calls `kept` with the results that these writes make part of an epoch. */
  durable(
    node: NodeId,
    writes: readonly Write[],
    kept: (agent: string, epoch: number, answers: Iterable<T>) => void,
  ): void {
    let added: T[] = [];
    for (const { agent, key, table, result, record } of resultWritesIn(writes)) {
      const there = this.#of(node, agent);
      const rows = rowsOf(there, table);
      if (record === undefined) {
        const answer = result && this.#read(result);
        if (answer === undefined) rows.delete(key);
        else {
          rows.set(key, answer);
          added.push(answer);
        }
      } else {
        // The replica's record of a step follows the results of that step in the same batch. A record of another epoch
        // includes all results of its table, and a record that names another table includes the results written there
        // before.
        const { epoch } = record;
        const isSame = there.epoch === epoch && there.table === table;
        kept(agent, epoch, isSame ? added : rows.values());
        there.epoch = epoch;
        there.table = table;
        added = [];
      }
    }
  }

  #of(node: NodeId, agent: string): OnDisk<T> {
    let agents = this.#disks.get(node);
    if (agents === undefined) this.#disks.set(node, (agents = new Map()));
    let known = agents.get(agent);
    if (known === undefined) agents.set(agent, (known = { epoch: 0, table: 0, tables: new Map() }));
    return known;
  }
}

function rowsOf<T>({ tables }: OnDisk<T>, table: number): Map<string, T> {
  let rows = tables.get(table);
  if (rows === undefined) tables.set(table, (rows = new Map()));
  return rows;
}

/** A step of an agent, or of one of its branches, that has the result of a task. */
interface Step {
  instance: string;
  sequence: number;
}

/** Finds the tasks of some agents that may take effect more than once, because their results were forgotten. */
export class ForgottenResults implements Observer {
  /** Is told when a task gets a step after an earlier one was forgotten. */
  onRepeated: ((agent: string, task: string) => void) | undefined;
  readonly #agents: readonly string[];
  readonly #resultsMax: number;
  /** How often the code of an agent or of a branch began each task. */
  readonly #runs = new Map<string, number>();
  readonly #steps = new Map<string, Step[]>();
  /** The highest sequence of each agent and branch. */
  readonly #newest = new Map<string, number>();

  /** No two tasks of these agents may have the same id. */
  constructor(agents: readonly string[], resultsMax: number) {
    this.#agents = agents;
    this.#resultsMax = resultsMax;
  }

  #isWatched(instance: string): boolean {
    return this.#agents.includes(isBranch(instance) ? readInstanceName(instance).agent : instance);
  }

  began(_node: NodeId, instance: string, task: string): void {
    if (this.#isWatched(instance)) this.#runs.set(task, (this.#runs.get(task) ?? 0) + 1);
  }

  durable(_node: NodeId, writes: readonly Write[]): void {
    for (const { agent: instance, result } of resultWritesIn(writes)) {
      if (result === undefined || !this.#isWatched(instance)) continue;
      const { task, sequence } = result;
      this.#newest.set(instance, Math.max(sequence, this.#newest.get(instance) ?? 0));
      // A task that was only begun, or is dead-lettered, has no effect that could be repeated.
      if (result.tries !== undefined || result.aside !== undefined) continue;
      const steps = this.#steps.get(task) ?? [];
      if (steps.some((step) => step.sequence === sequence && step.instance === instance)) continue;
      this.#steps.set(task, [...steps, { instance, sequence }]);
      if (steps.some((step) => sequence - step.sequence >= this.#resultsMax)) this.onRepeated?.(instance, task);
    }
  }

  /**
   * How often a task may have taken effect. Each run may count if the task got a second result after the first was
   * forgotten, or if a branch has forgotten it, so that a merge cannot know that both sides did it.
   */
  effectsMax(task: string): number {
    const steps = this.#steps.get(task) ?? [];
    const isForgotten = ({ instance, sequence }: Step): boolean => {
      const newest = isBranch(instance) ? (this.#newest.get(instance) ?? 0) : 0;
      return Math.max(newest, ...steps.map((other) => other.sequence)) - sequence >= this.#resultsMax;
    };
    return steps.some(isForgotten) ? Math.max(1, this.#runs.get(task) ?? 0) : 1;
  }
}

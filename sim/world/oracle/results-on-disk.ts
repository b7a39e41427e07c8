import { resultsIn } from '../../../node/agents/tasks/result-table.ts';
import { stagedIn } from '../../../node/agents/tasks/staged-results.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import type { NodeId, Position, StepEntry, TaskResult } from '../../../node/kernel/wire/message.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { type Row, type Rows, type RowWriter, unlessDamaged } from '../../../node/lib/rows/rows.ts';
import { agentOfStep, type ReplicaChange, type StoredStep, stepEntryOf } from '../../engine/replica-logs.ts';
import { rememberingLast } from './written.ts';

/** Reads what an entry puts, once for all observers. */
function readingEntries(read: (rows: Rows) => Iterable<TaskResult>): (entry: StepEntry) => readonly TaskResult[] {
  const known = new WeakMap<StepEntry, readonly TaskResult[]>();
  return (entry) =>
    known.getOrInsertComputed(entry, () => {
      const puts: Row[] = [];
      const writer: RowWriter = { put: (key, value) => puts.push({ key, value }), delete() {}, deleteRange() {} };
      applyBatch(entry.writes, writer);
      const scan: Rows['scan'] = ({ from, to }) => puts.values().filter(({ key }) => from <= key && key < to);
      return [...read({ get: () => undefined, scan })];
    });
}

/** The results that an entry writes, in no order. */
export const resultsOfEntry = readingEntries(resultsIn);
const stagedOfEntry = readingEntries(stagedIn);

/** The results of a branch that came with a step. After its merge they answer tasks before they are in their places. */
const stagedOfStep = ({ entries, copied }: StoredStep): readonly TaskResult[] =>
  copied === undefined ? entries.flatMap(stagedOfEntry) : (unlessDamaged(() => stagedIn(copied).toArray()) ?? []);

/** The results that came with a step: those that it writes, or all of a copy. */
export const resultsOfStep = rememberingLast(({ entries, copied }: StoredStep): readonly TaskResult[] =>
  copied === undefined ? entries.flatMap(resultsOfEntry) : (unlessDamaged(() => resultsIn(copied).toArray()) ?? []),
);

/** The results in the entries of a batch. Those that a copy brings were in an entry on another disk before. */
export const resultWritesIn = rememberingLast((writes: readonly Write[]) =>
  writes.flatMap(({ key, value }) => {
    const agent = agentOfStep(key);
    if (agent === undefined || value === undefined) return [];
    return resultsOfEntry(stepEntryOf(value)).map((result) => ({ agent, result }));
  }),
);

/** The one history of an epoch. */
interface Epoch<T> {
  /** The step of an earlier epoch from which it continues. */
  from?: Position;
  /** Each result, with the first step that is known to have it. */
  results: Map<string, { since: number; value: T }>;
}

/** Task results on all disks. A replica has those of its steps, and of all steps that have led there. */
export class ResultsOnDisk<T> {
  readonly #read: (result: TaskResult) => T | undefined;
  readonly #resultsOf: typeof resultsOfStep;
  /** By agent and epoch. */
  readonly #epochs = new Map<string, Epoch<T>>();
  /** The last step that was passed on, by node and agent. */
  readonly #steps = new Map<string, Position>();

  /** `read`: extracts the relevant part of a result; undefined for an irrelevant result. */
  constructor(read: (result: TaskResult) => T | undefined, resultsOf = resultsOfStep) {
    this.#read = read;
    this.#resultsOf = resultsOf;
  }

  /** Calls `kept` with the results that a change makes part of an epoch on that disk. Some may be repeated. */
  replicaChanged(
    node: NodeId,
    { agent, step }: ReplicaChange,
    kept: (agent: string, epoch: number, answers: Iterable<T>) => void,
  ): void {
    if (step === undefined) return;
    const added = this.#note(agent, step);
    if (step.isLate) return;
    const before = this.#steps.get(`${node} ${agent}`);
    this.#steps.set(`${node} ${agent}`, step);
    const previous = step.entries[0]?.previous;
    const isNext = previous?.epoch === step.epoch && before?.epoch === step.epoch;
    kept(agent, step.epoch, isNext ? added : this.upTo(agent, step));
  }

  #note(agent: string, step: StoredStep): T[] {
    const epoch = this.#epochs.getOrInsertComputed(`${agent}#${step.epoch}`, () => ({ results: new Map() }));
    const previous = step.entries[0]?.previous;
    if (previous !== undefined && previous.epoch < step.epoch) epoch.from = previous;
    const added: T[] = [];
    for (const result of [...this.#resultsOf(step), ...stagedOfStep(step)]) {
      const value = this.#read(result);
      if (value === undefined) continue;
      added.push(value);
      const known = epoch.results.getOrInsert(`${result.sequence} ${result.task}`, { since: step.sequence, value });
      known.since = Math.min(known.since, step.sequence);
    }
    return added;
  }

  /** The results of all steps that have led to a position, also those that are deleted by now. Some may be repeated. */
  upTo(agent: string, step: Position): T[] {
    const all: T[] = [];
    for (let at: Position | undefined = step; at !== undefined;) {
      const epoch: Epoch<T> | undefined = this.#epochs.get(`${agent}#${at.epoch}`);
      for (const { since, value } of epoch?.results.values() ?? []) if (since <= at.sequence) all.push(value);
      at = epoch?.from;
    }
    return all;
  }
}

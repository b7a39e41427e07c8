import { limits } from '../../kernel/model/settings.ts';
import type { Position, TaskResult } from '../../kernel/wire/message.ts';
import type { Rows } from '../../lib/rows/rows.ts';
import { noBytes } from '../../lib/text.ts';
import type { BranchBase, BranchEntry } from '../model/branch.ts';
import { forgottenIn, isOver, type ResultTable } from '../tasks/result-table.ts';
import { type BranchWork, resultsOnBranch, workOnBranch } from './branch-rows.ts';
import type { StoredStateSettings } from './stored-state.ts';

/** A part of a branch as its merge needs it. */
export interface BranchCopy extends BranchWork {
  branch: string;
  number: number;
  base: BranchBase;
  /**
   * By task: the results of the tasks that ended or were dead-lettered on the branch. Of a long branch only its dead
   * letters and the tasks that the agent knows as well; the others are among the agent's `StagedResults`.
   */
  results: Map<string, TaskResult>;
  /** The number of those others. */
  stagedCount: number;
  /** False if an earlier release ran the branch, and has dropped the first of its results. */
  isWhole: boolean;
}

/** Reads a part of a branch for its merge, a batch of results at a time, while the agent goes on with its tasks. */
export class BranchIntake {
  readonly copy: BranchCopy;
  /** Where the rows end. Two keepers of one part may differ by steps that were not acknowledged. */
  readonly position: Position | undefined;
  /** The last task that was read; undefined before the first batch. */
  #last: string | undefined;
  #isDone = false;

  /** Throws if the rows are no branch, or are damaged. */
  constructor(
    rows: Rows,
    position: Position | undefined,
    { id, number, base }: BranchEntry,
    settings: StoredStateSettings,
  ) {
    const isWhole = forgottenIn(rows) <= base.sequence;
    const work = workOnBranch(rows, base.sequence, settings);
    this.copy = { ...work, branch: id, number, base, results: new Map(), stagedCount: 0, isWhole };
    this.position = position;
  }

  get isDone(): boolean {
    return this.#isDone || hasTooManyShared(this.copy);
  }

  /** Reads the next batch, and returns whether that has changed the agent's rows. Throws, before it does, at damage. */
  advance(rows: Rows, ours: Pick<ResultTable, 'get' | 'staged'>, bytesWanted: number): boolean {
    const { copy } = this;
    const { results, isLast } = resultsOnBranch(rows, this.#last, bytesWanted);
    const isShort = isLast && this.#last === undefined;
    const before = copy.stagedCount;
    for (const result of results) {
      const known = ours.get(result.task);
      if (isShort || known !== undefined || !isOver(result)) {
        // The agent's own outcome of a task stands, so the value from the branch is not needed.
        copy.results.set(result.task, known && isOver(known) ? { ...result, value: noBytes } : result);
      } else {
        ours.staged.put(result);
        copy.stagedCount += 1;
      }
    }
    this.#last = results.at(-1)?.task;
    this.#isDone = isLast;
    return copy.stagedCount > before;
  }

  /** The agent has recorded something of a task, which the branch may have done as well. */
  onRecorded(task: string, { staged }: Pick<ResultTable, 'staged'>): void {
    const result = staged.phase === 'open' ? staged.get(task) : undefined;
    if (result === undefined) return;
    staged.delete(task);
    this.copy.stagedCount -= 1;
    this.copy.results.set(task, result);
  }
}

/** The code's `merge` gets the ids of all tasks that both sides did in one message. */
export const hasTooManyShared = ({ results }: BranchCopy): boolean => results.size > limits.sharedTasksMax;

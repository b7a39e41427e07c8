import { limits } from '../../kernel/model/settings.ts';
import { whyIn } from '../../lib/text.ts';
import { kindOf } from '../model/task-id.ts';
import type { StepDraft } from '../tasks/task-host.ts';

/** A report for the leader about the tasks of a new version. */
export interface Refused {
  /** Failed tries: the task was refused, or the code crashed while it ran. */
  refused: number;
  /** The new version has completed a task. */
  done: boolean;
  /** The reason of the last failed try. */
  reason: string;
  /** The task that runs now or comes next, as long as the new version has completed none. */
  task?: string;
}

/** Counts the failed tasks of a new version since its instance began. Nothing is reported before the first task. */
export class Refusals {
  readonly #report: (refused: Refused) => void;
  /** The running task or, if there is none, the next one. */
  readonly #task: () => string | undefined;
  #isWatched: boolean;
  #hasReported = false;
  #refusedCount = 0;
  #hasSucceeded = false;
  #reason = '';

  constructor(report: (refused: Refused) => void, task: () => string | undefined, isWatched = false) {
    this.#report = report;
    this.#task = task;
    this.#isWatched = isWatched;
  }

  /** A task has begun. Until the first one succeeds, the leader is told and waits for its end. */
  begun(): void {
    if (!this.#hasSucceeded) this.sendReport();
  }

  /** Counts the task that the step ends, if it ends one. Returns the step unchanged. */
  noted(step: StepDraft): StepDraft {
    const { task, ok, value, tries, aside, cancelled } = step;
    const isEnd = tries === undefined && aside === undefined && cancelled !== true && kindOf(task).type !== 'merge';
    if (!this.#isWatched || this.#hasSucceeded || !isEnd) return step;
    if (ok) this.#hasSucceeded = true;
    else this.failed(whyIn(value).reason);
    this.sendReport();
    return step;
  }

  /** Counts a failed try. */
  failed(reason: string): void {
    this.#refusedCount += 1;
    this.#reason = reason.slice(0, limits.reasonLengthMax);
  }

  /** Sends the report again: an earlier one may be lost, and a new leader has none. */
  sendReport(): void {
    if (!this.#isWatched) return;
    const task = this.#hasSucceeded ? undefined : this.#task();
    this.#hasReported ||= task !== undefined || this.#refusedCount > 0;
    if (!this.#hasReported) return;
    const report = { refused: this.#refusedCount, done: this.#hasSucceeded, reason: this.#reason };
    this.#report(task === undefined ? report : { ...report, task });
  }

  /** The leader no longer watches the version. */
  end(): void {
    this.#isWatched = false;
  }
}

import { limits } from '../../kernel/model/settings.ts';
import { delayAfter } from '../../lib/backoff.ts';

/** An agent is in a crash loop after this many failures in a row. */
export const crashLoopFailures = 3;
/** The host gives the agent up after this many failures in a row. */
const failuresMax = 6;
/** Pauses before a restart, from the second failure in a row on. */
const waits = { msMin: 100, msMax: 10_000 };
/**
 * The shortest wait before a restart of a new version, ms. The leader needs this time to roll back a bad version before
 * its tasks have failed so often that they are dead-lettered.
 */
const watchedMsMin = 500;
/** A start counts as stable after this time, ms. */
const stableMs = 10_000;
/** A start in which a task has succeeded counts as stable after this time, ms. */
const provenMs = 1_000;

/** A crash report for the leader. */
interface Failures {
  /** Failures in a row; 0 when a start was stable. */
  failures: number;
  /** All failures of this placement. */
  total: number;
  reason: string;
  retryInMs: number;
}

/**
 * Decides when an agent that failed is restarted on its host: at once after the first failure, then with exponential
 * backoff. A stable start resets the count.
 */
export class Restarts {
  readonly #report: (failures: Failures) => void;
  readonly #waitMsMin: number;
  /** The log says that the agent is in a crash loop. */
  isInCrashLoop = false;
  #failuresInRow = 0;
  #total = 0;
  #dueMs: number | undefined;
  #startedMs: number | undefined;
  #isProven = false;
  /** Every failure in a row happened while a task was running. */
  #isOfTasks = true;
  reason = '';

  /** `isWatched`: the agent runs a new version of its code. */
  constructor(report: (failures: Failures) => void = () => {}, isWatched = false) {
    this.#report = report;
    this.#waitMsMin = isWatched ? watchedMsMin : 0;
  }

  /** Sends a crash report, unless there was no failure to report or to clear. */
  sendReport(nowMs: number): void {
    const isOver = this.takeStable(nowMs) || (this.isInCrashLoop && this.isStable(nowMs));
    if (!isOver && this.#failuresInRow === 0) return;
    const reason = this.reason.slice(0, limits.reasonLengthMax);
    const failures = isOver ? 0 : this.#failuresInRow;
    this.#report({ failures, total: this.#total, reason, retryInMs: Math.round(this.waitsMs(nowMs)) });
  }

  /** Failures since the last stable start. */
  get failuresInRow(): number {
    return this.#failuresInRow;
  }

  /** All failures of this placement. */
  get total(): number {
    return this.#total;
  }

  /**
   * Counts a failure. Returns the time until the restart, ms; undefined after too many failures. `inTask`: a task was
   * running, which may be the cause.
   */
  failed(reason: string, inTask: boolean, nowMs: number): number | undefined {
    this.takeStable(nowMs);
    this.#isOfTasks = inTask && (this.#failuresInRow === 0 || this.#isOfTasks);
    this.#failuresInRow += 1;
    this.#total += 1;
    this.reason = reason;
    this.#startedMs = undefined;
    this.#isProven = false;
    if (this.#failuresInRow >= failuresMax) return undefined;
    const rowMs = this.#failuresInRow === 1 ? 0 : delayAfter(this.#failuresInRow - 1, waits);
    const waitMs = Math.max(this.#waitMsMin, rowMs);
    if (waitMs > 0) this.#dueMs = nowMs + waitMs;
    return waitMs;
  }

  /** Time until the restart, ms; 0 when none is planned. */
  waitsMs(nowMs: number): number {
    return Math.max(0, (this.#dueMs ?? nowMs) - nowMs);
  }

  /** Whether the restart is due. Returns true once per restart. */
  takeDue(nowMs: number): boolean {
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return false;
    this.#dueMs = undefined;
    return true;
  }

  started(nowMs: number): void {
    this.#startedMs ??= nowMs;
  }

  /**
   * A task succeeded. If all failures in a row happened in tasks, those tasks were the cause, and the count is reset.
   */
  proven(): void {
    this.#isProven = true;
    if (this.#isOfTasks) this.#failuresInRow = 0;
  }

  /** Whether a start after failures has become stable. Returns true once and resets the count. */
  takeStable(nowMs: number): boolean {
    if (this.#failuresInRow === 0 || !this.isStable(nowMs)) return false;
    this.#failuresInRow = 0;
    return true;
  }

  isStable(nowMs: number): boolean {
    if (this.#startedMs === undefined) return false;
    return nowMs - this.#startedMs >= (this.#isProven ? provenMs : stableMs);
  }
}

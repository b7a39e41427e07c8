import type { ReturnCause } from '../../kernel/interface/event.ts';
import { hasOwnTime } from './agent-outputs.ts';
import type { QueuedTask, RunningTask } from './task-queue.ts';

/** Time that the tasks behind the first one may take together, ms. A more urgent task may start that much later. */
const aheadMs = 5;
const aheadMax = 16;
/** When the first task takes longer than this, ms, the tasks behind it are recalled, and no more are added. */
const slowMs = 50;
/** Weight of the newest task in the moving average of task times. */
const newestShare = 0.1;

/**
 * The tasks dispatched to an agent's code: the running one, and short ones pipelined behind it so that the code never
 * waits for the next. A pipelined task is recalled before anything else happens to it, so that no other node starts it
 * meanwhile.
 *
 * Without pipelining, each task would make the round trip to the worker process and to the replicas alone. When an
 * instance ends, only the first unanswered task has run, and only that one counts an attempt.
 */
export class RunningTasks {
  #tasks: RunningTask[] = [];
  #meanTaskMs = 0;
  /** The tasks behind the first were recalled and have not come back yet. */
  #isRecalled = false;

  get count(): number {
    return this.#tasks.length;
  }

  get all(): readonly RunningTask[] {
    return this.#tasks;
  }

  /** The task that the code is running. */
  get first(): RunningTask | undefined {
    return this.#tasks[0];
  }

  /** Mean time of a task, ms. */
  get meanTaskMs(): number {
    return this.#meanTaskMs;
  }

  get(id: string): RunningTask | undefined {
    return this.#tasks.find(({ task }) => task.task === id);
  }

  /** Whether the code can be given one more task. */
  hasCapacity(nowMs: number): boolean {
    const first = this.first;
    if (first === undefined) return true;
    if (first.isAlone || this.#isRecalled || nowMs - first.sinceMs >= slowMs) return false;
    return this.count <= Math.min(aheadMax, this.#meanTaskMs > 0 ? aheadMs / this.#meanTaskMs : 0);
  }

  /** `tries`: as recorded before the start. `isAlone`: the code gets no other task beside it. */
  add(task: QueuedTask, tries: number, isAlone: boolean, nowMs: number): void {
    const isLong = hasOwnTime(task.kind, task.deadlineMs - nowMs);
    this.#tasks.push({ task, sinceMs: nowMs, tries, progressCount: 0, hasOwnTime: isLong, isAlone, cancels: [] });
  }

  /** Removes a task that the code has done or refused. The next one starts at the same time. */
  end(id: string, nowMs: number): RunningTask | undefined {
    const ended = this.#take(id, nowMs);
    if (ended === undefined) return undefined;
    const tookMs = nowMs - ended.sinceMs;
    this.#meanTaskMs += (tookMs - this.#meanTaskMs) * (this.#meanTaskMs === 0 ? 1 : newestShare);
    return ended;
  }

  /** Removes tasks that the code returned without starting them. Expired ones may come while a recall is unanswered. */
  giveBack(ids: readonly string[], cause: ReturnCause, nowMs: number): RunningTask[] {
    if (cause === 'recall') this.#isRecalled = false;
    return ids.flatMap((id) => this.#take(id, nowMs) ?? []);
  }

  #take(id: string, nowMs: number): RunningTask | undefined {
    const at = this.#tasks.findIndex(({ task }) => task.task === id);
    if (at < 0) return undefined;
    const [taken] = this.#tasks.splice(at, 1);
    if (at === 0 && this.first !== undefined) this.first.sinceMs = nowMs;
    return taken;
  }

  takeAll(): RunningTask[] {
    const all = this.#tasks;
    this.#tasks = [];
    this.#isRecalled = false;
    return all;
  }

  /**
   * Whether to recall the tasks behind the first: `isWanted`, the first takes long, or they delay a more urgent task.
   * `waitingPriority`: the highest priority among the tasks that the code was not given. Returns true only once until
   * the tasks have come back.
   */
  takeRecall(isWanted: boolean, waitingPriority: number, nowMs: number): boolean {
    const [first, behind] = this.#tasks;
    if (first === undefined || behind === undefined || this.#isRecalled) return false;
    const isSlow = nowMs - first.sinceMs >= slowMs;
    this.#isRecalled = isWanted || isSlow || this.#isInTheWay(waitingPriority, nowMs);
    return this.#isRecalled;
  }

  /**
   * Whether a task behind the first delays a more urgent one, and has for longer than all of them were expected to
   * take.
   */
  #isInTheWay(waitingPriority: number, nowMs: number): boolean {
    let highest = waitingPriority;
    for (let at = this.count - 1; at > 0; at--) {
      const one = this.#tasks[at];
      if (one === undefined) break;
      if (one.task.priority < highest && nowMs - one.sinceMs > aheadMs) return true;
      highest = Math.max(highest, one.task.priority);
    }
    return false;
  }
}

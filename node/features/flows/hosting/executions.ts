import { failRun } from '../journal/lifecycle.ts';
import { isSuspect, type Run } from '../journal/run.ts';
import { readValue } from '../journal/run-values.ts';
import { flowLimits } from '../model/limits.ts';
import { Execution, type ExecutionParts } from './execution.ts';
import type { Executor, ExecutorReport, FlowPorts } from './ports.ts';
import { RunQueue } from './run-queue.ts';

export interface ExecutionTimes {
  /** A function that waits stays in its executor for this long, since a replay costs more than a short wait. */
  lingerMs: number;
  /** An executor without executions ends after this time. */
  executorIdleMs: number;
}

export const executionTimes: ExecutionTimes = { lingerMs: 1_000, executorIdleMs: 5_000 };

interface ExecutionsInit extends ExecutionParts {
  ports: FlowPorts;
  times: ExecutionTimes;
  /** The journal has new records that no task has written. `isUrgent`: a reader or another run may wait for them. */
  settle(isUrgent: boolean): void;
}

interface OpenExecutor {
  key: string;
  /** Whether the executor is for one suspect. */
  isPrivate: boolean;
  /** Whether the executor gets no further executions, and its own leave it between their steps. */
  isWorn?: true;
  executor: Executor;
  executions: Set<Execution>;
  cancelTimer: (() => void) | undefined;
}

/** The runs of one flow. Those that are being cancelled have a lane of their own, so that they wait for no others. */
interface Lane {
  queued: RunQueue;
  /** The queued runs that need an executor of their own. There may be thousands, so they are not searched for others. */
  suspects: RunQueue;
  count: number;
  /** The executions that only wait, each with the timer of its suspension. */
  idle: Map<Execution, () => void>;
}

/** One for each version of the code that has work, and for each run that is suspected of crashing its executor. */
export const executorsMax = 8;
/** One crash makes suspects of all runs that worked, and their steps may take hours. Other runs get the rest. */
const privateExecutorsMax = 6;
/** How many queued runs are passed over because their executor has to wait. */
const passedOverMax = 16;
const restartMs = 200;
/** The least time between two moves of a stuck run. It doubles while the run makes no progress. */
const unstuckMs = 4_000;

/** Where an execution is, and the end of its run's hold on memory. */
interface Place {
  execution: Execution;
  open: OpenExecutor;
  lane: Lane;
  release(): void;
}

/** Decides which runs are in executors: those that have something to do, as many of a flow as its `parallel` allows. */
export class Executions {
  readonly #init: ExecutionsInit;
  readonly #byRun = new Map<Run, Execution>();
  readonly #byNumber = new Map<number, Place>();
  readonly #executors = new Map<string, OpenExecutor>();
  readonly #lanes = new Map<string, Lane>();
  /** The runs that have left a worn executor since they were stuck, with the number of their outcomes then. */
  readonly #unstuck = new WeakMap<Run, { outcomes: number; atMs: number; pauseMs: number }>();
  #count = 0;
  /** Set during the pause after a crash. */
  #cancelPause: (() => void) | undefined;

  constructor(init: ExecutionsInit) {
    this.#init = init;
  }

  /** Finds the queues that the instance before has left. */
  resume(): void {
    for (const queue of this.#init.journal.counters.all('queued').keys()) this.#laneOf(queue);
  }

  /** The number of runs that execute or wait for their turn. */
  get busy(): number {
    const { runs, counters } = this.#init.journal;
    runs.index();
    return this.#lanes.values().reduce((sum, { idle }) => sum - idle.size, counters.sum('queued'));
  }

  executing(): Iterable<Run> {
    return this.#byRun.keys();
  }

  get(number: number): Execution | undefined {
    return this.#byNumber.get(number)?.execution;
  }

  activityOf(run: Run): 'running' | 'waiting' | undefined {
    const execution = this.#byRun.get(run);
    return execution && (execution.isIdle ? 'waiting' : 'running');
  }

  discardAttempt(run: Run, key: string): void {
    this.#byRun.get(run)?.discardAttempt(key);
  }

  /** A run has new records. */
  review(run: Run): void {
    const execution = this.#byRun.get(run);
    if (execution?.isOver) this.#drop(execution, run.end?.error?.message ?? 'The run has ended.');
    else if (execution?.isStale) this.#drop(execution, 'The step waits for room in a budget, and is then tried again.');
    else if (execution !== undefined) {
      execution.advance();
      return this.#noteIdle(execution);
    }
    if (run.queue === undefined) return;
    const lane = this.#laneOf(run.queue.name);
    (isSuspect(run) ? lane.suspects : lane.queued).offer(run.id, run.queue.ticket);
  }

  /** Begins the queued runs that have capacity. A run that only waits gives its place up. */
  beginQueued(): void {
    if (this.#cancelPause !== undefined) return;
    for (const lane of this.#lanes.values()) {
      this.#beginOf(lane, lane.suspects, () => this.#hasCapacityForSuspect());
      this.#beginOf(lane, lane.queued);
    }
  }

  #beginOf(lane: Lane, queue: RunQueue, hasCapacity = (): boolean => true): void {
    let passedOver = 0;
    for (const run of queue.runs()) {
      if (!hasCapacity()) return;
      const isFull = (): boolean => lane.count >= (run.start.parallel ?? flowLimits.parallelDefault);
      const [idle] = lane.idle.keys();
      if (isFull() && idle !== undefined) this.#suspend(idle);
      if (isFull()) return;
      if (this.#begin(run, lane)) queue.delete(run.id);
      else if (++passedOver >= passedOverMax) return;
    }
  }

  stop(reason: string): void {
    this.#cancelPause?.();
    for (const execution of this.#byRun.values()) this.#drop(execution, reason);
    for (const open of this.#executors.values()) this.#close(open);
  }

  #hasCapacityForSuspect(): boolean {
    let count = 0;
    for (const { isPrivate, executions } of this.#executors.values()) if (isPrivate && executions.size > 0) count += 1;
    return count < privateExecutorsMax;
  }

  /** `queue`: as in `queueOf`. */
  #laneOf(queue: string): Lane {
    return this.#lanes.getOrInsertComputed(queue.slice(1), (key) => {
      const open = (name: string) => new RunQueue(name, this.#init.journal, (run) => this.#byRun.has(run));
      return { queued: open(`-${key}`), suspects: open(`s${key}`), count: 0, idle: new Map() };
    });
  }

  #begin(run: Run, lane: Lane): boolean {
    const open = this.#executorFor(run);
    if (open === undefined) return false;
    open.cancelTimer?.();
    open.cancelTimer = undefined;
    if (!run.hasBegun) this.#init.journal.write(run, { t: 'began' });
    const number = this.#init.ports.nextExecution?.() ?? ++this.#count;
    const execution = new Execution(number, run, open.executor, this.#init);
    open.executions.add(execution);
    lane.count += 1;
    this.#byRun.set(run, execution);
    this.#byNumber.set(execution.number, { execution, open, lane, release: this.#init.journal.runs.hold(run) });
    execution.advance();
    return true;
  }

  #executorFor(run: Run): OpenExecutor | undefined {
    const { code } = run.start;
    const isPrivate = isSuspect(run);
    const shared = `${code.blob} ${this.#init.ports.variablesVersion?.() ?? ''}`;
    const key = isPrivate ? `${shared} ${run.id}` : shared;
    const known = this.#executors.get(key);
    if (known !== undefined) return known;
    if (this.#executors.size >= executorsMax) {
      const unused = this.#executors.values().find(({ executions }) => executions.size === 0);
      if (unused === undefined) return undefined;
      this.#close(unused);
    }
    const executor = openedOnDemand(() =>
      this.#init.ports.openExecutor(code, {
        report: (report) => this.#onReport(open, report),
        broken: (reason) => this.#onBroken(open, reason),
        worn: (stuck) => this.#onWorn(open, stuck),
        read: (number, { hash }) => {
          const run = this.#byNumber.get(number)?.execution.run;
          return run && readValue(this.#init.journal.rows, run.id, hash);
        },
      }),
    );
    const open: OpenExecutor = { key, isPrivate, executor, executions: new Set(), cancelTimer: undefined };
    this.#executors.set(key, open);
    return open;
  }

  #onReport(from: OpenExecutor, report: ExecutorReport): void {
    const { execution, open } = this.#byNumber.get(report.execution) ?? {};
    if (execution === undefined || open !== from) return;
    execution.onReport(report);
    // A request that waited for this report may have found no capacity in the budget, which has dropped the execution.
    if (!this.#byNumber.has(execution.number)) return this.#init.settle(true);
    this.#noteIdle(execution);
    if (from.isWorn && report.type === 'done' && execution.tries.size === 0) this.#move(execution);
    // Most steps are short, and then need one flush and not two.
    this.#init.settle(!(report.type === 'open' && execution.tries.has(report.key)));
  }

  #onWorn(open: OpenExecutor, stuck: readonly number[]): void {
    if (!open.isWorn) {
      this.#executors.delete(open.key);
      Object.assign(open, { key: `${open.key} worn ${++this.#count}`, isWorn: true });
      this.#executors.set(open.key, open);
    }
    for (const execution of open.executions) {
      if (stuck.includes(execution.number) && execution.tries.size === 0) this.#unstick(execution);
    }
    this.#init.settle(false);
  }

  /** A function that only computes for long looks stuck as well, and has to get its time in one of the next executors. */
  #unstick(execution: Execution): void {
    const { run } = execution;
    const { nowMs, print } = this.#init.ports;
    const before = this.#unstuck.get(run);
    const isAgain = before?.outcomes === run.outcomes.length;
    if (isAgain && nowMs() < before.atMs + before.pauseMs) return;
    const pauseMs = isAgain ? 2 * before.pauseMs : unstuckMs;
    this.#unstuck.set(run, { outcomes: run.outcomes.length, atMs: nowMs(), pauseMs });
    if (before === undefined) {
      print(
        `The run ${run.id} goes on in another process, since it may wait for a lock or a limiter that a waiting run holds. Use those of the module only inside steps.`,
      );
    }
    this.#move(execution);
  }

  /** The run is replayed in another executor. */
  #move(execution: Execution): void {
    this.#drop(execution, 'The run goes on in another process.');
    this.#init.journal.changed.add(execution.run);
  }

  #placeOf({ number }: Execution): Place {
    return this.#byNumber.get(number) as Place;
  }

  #noteIdle(execution: Execution): void {
    const { idle } = this.#placeOf(execution).lane;
    if (execution.isIdle === idle.has(execution)) return;
    idle.get(execution)?.();
    idle.delete(execution);
    if (!execution.isIdle) return;
    const { ports, times, settle } = this.#init;
    const suspend = (): void => {
      this.#suspend(execution);
      settle(false);
    };
    idle.set(execution, ports.later(times.lingerMs, suspend));
  }

  #suspend(execution: Execution): void {
    this.#drop(execution, 'The run waits.');
    this.#init.journal.write(execution.run, { t: 'suspended' });
  }

  #drop(execution: Execution, reason: string): void {
    const { open, lane, release } = this.#placeOf(execution);
    release();
    lane.idle.get(execution)?.();
    lane.idle.delete(execution);
    lane.count -= 1;
    this.#byRun.delete(execution.run);
    this.#byNumber.delete(execution.number);
    execution.drop(reason);
    open.executions.delete(execution);
    if (open.executions.size !== 0) return;
    open.cancelTimer = this.#init.ports.later(this.#init.times.executorIdleMs, () => this.#close(open));
  }

  #close(open: OpenExecutor): void {
    open.cancelTimer?.();
    this.#executors.delete(open.key);
    open.executor.close();
  }

  /** Any run that worked may be the cause. Each is replayed, and one that keeps crashing ends up alone, and fails. */
  #onBroken(open: OpenExecutor, reason: string): void {
    const { journal, ports, settle } = this.#init;
    ports.print(`The executor of the flows has ended, and its runs go on in another: ${reason}`);
    for (const execution of open.executions) {
      const { run, isIdle } = execution;
      this.#drop(execution, reason);
      if (!execution.hasBegun) {
        this.review(run);
        continue;
      }
      journal.write(run, { t: isIdle ? 'suspended' : 'crashed' });
      if (run.crashes < flowLimits.crashesMax) continue;
      const message = `The run has crashed its executor ${run.crashes} times: ${reason}`.slice(
        0,
        flowLimits.textLengthMax,
      );
      failRun(journal, run, { name: 'Crashed', message });
    }
    this.#close(open);
    this.#cancelPause ??= ports.later(restartMs, () => {
      this.#cancelPause = undefined;
      settle(false);
    });
    settle(true);
  }
}

/** The process starts with the first order, so one that crashes as it starts has a run to which the crash counts. */
function openedOnDemand(open: () => Executor): Executor {
  let executor: Executor | undefined;
  return { send: (order) => (executor ??= open()).send(order), close: () => executor?.close() };
}

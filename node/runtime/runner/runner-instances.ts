import type { ReturnCause } from '../../core/interface/event.ts';
import { type TaskTimes, taskTimeMs, timeIsOver, whyLate } from '../../core/tasks/task-time.ts';
import type { RunnerEvents, RunOptions } from './ports.ts';

export interface WaitingTask extends RunOptions {
  task: string;
  payload: Uint8Array;
  /** The task is to be cancelled as soon as it runs. */
  isCancelled?: boolean;
}

/** An instance of an agent, with the fields that all runners need. */
export interface RunnerInstance {
  agent: string;
  epoch: number;
  started: boolean;
  /** Id of the running task. */
  running: string | undefined;
  waiting: WaitingTask[];
  /** Runs out when the instance has not answered in time. */
  timer: NodeJS.Timeout | undefined;
}

export interface RunnerInstancesInit<I extends RunnerInstance> {
  /** Largest number of tasks that wait at one instance. */
  tasksWaitingMax: number;
  /** Ends what the instance runs in, because it was stopped or has failed. */
  release(instance: I, why: 'asked' | 'failed'): void;
  failed: RunnerEvents['failed'];
  returned: RunnerEvents['returned'];
}

/** The fields of an instance that has not started. */
export const newInstance = (agent: string, epoch: number): RunnerInstance => ({
  agent,
  epoch,
  started: false,
  running: undefined,
  waiting: [],
  timer: undefined,
});

/** Time that a task which begins now has before it is asked to give up, ms. */
export const timeOf = ({ task, merges, deadlineMs }: WaitingTask, times: TaskTimes): number =>
  taskTimeMs({ task, merges, leftMs: deadlineMs && deadlineMs - performance.now() }, times);

const reasonLengthMax = 2_000;

/** Names an instance among all instances that a node has started. */
export const instanceKey = (agent: string, epoch: number): string => `${agent}/${epoch}`;

/** The instances of a runner, with their task queues and time limits. */
export class RunnerInstances<I extends RunnerInstance> {
  readonly #init: RunnerInstancesInit<I>;
  readonly #byKey = new Map<string, I>();

  constructor(init: RunnerInstancesInit<I>) {
    this.#init = init;
  }

  get all(): I[] {
    return [...this.#byKey.values()];
  }

  /** Whether the instance has neither ended nor failed. */
  has(instance: I): boolean {
    return this.#byKey.get(instanceKey(instance.agent, instance.epoch)) === instance;
  }

  get(agent: string, epoch: number): I | undefined {
    return this.#byKey.get(instanceKey(agent, epoch));
  }

  add(instance: I): void {
    this.#byKey.set(instanceKey(instance.agent, instance.epoch), instance);
  }

  /**
   * Queues a task at its instance and returns the instance. A task for an instance that has ended is dropped: the node
   * knows of that end and runs the task again.
   */
  queue(agent: string, epoch: number, { payload, ...rest }: WaitingTask): I | undefined {
    const instance = this.#byKey.get(instanceKey(agent, epoch));
    if (instance === undefined) return undefined;
    const { tasksWaitingMax } = this.#init;
    if (instance.waiting.length >= tasksWaitingMax) {
      this.failSoon(instance, `more than ${tasksWaitingMax} tasks wait for it`);
      return undefined;
    }
    // A copy, because a view keeps the whole buffer behind it in memory.
    instance.waiting.push({ ...rest, payload: new Uint8Array(payload) });
    return instance;
  }

  /** Takes the next task from the queue and marks it as running. Tasks whose deadline has passed are given back. */
  next(instance: I): WaitingTask | undefined {
    if (!instance.started || instance.running !== undefined) return undefined;
    const late: string[] = [];
    let next = instance.waiting.shift();
    for (; next?.deadlineMs !== undefined && next.deadlineMs <= performance.now(); next = instance.waiting.shift()) {
      late.push(next.task);
    }
    if (late.length > 0) this.#return(instance, late, 'deadline');
    if (next !== undefined) instance.running = next.task;
    return next;
  }

  /** Marks a waiting task as cancelled; its code is told once it runs. Returns whether the task was waiting here. */
  cancelWaiting({ waiting }: I, task: string): boolean {
    const found = waiting.find((one) => one.task === task);
    if (found !== undefined) found.isCancelled = true;
    return found !== undefined;
  }

  /** Gives back the tasks that were not begun. */
  recall(agent: string, epoch: number): void {
    const instance = this.#byKey.get(instanceKey(agent, epoch));
    if (instance === undefined) return;
    const { waiting } = instance;
    instance.waiting = [];
    this.#return(
      instance,
      waiting.map(({ task }) => task),
      'recall',
    );
  }

  /** Reports in a later turn, because the caller is in the middle of its own work. */
  #return(instance: I, tasks: string[], cause: ReturnCause): void {
    setImmediate(() => {
      if (this.has(instance)) this.#init.returned(instance.agent, instance.epoch, tasks, cause);
    });
  }

  expectWithin(instance: I, withinMs: number, otherwise: string): void {
    clearTimeout(instance.timer);
    instance.timer = setTimeout(() => this.fail(instance, `${otherwise} within ${withinMs} ms`), withinMs);
    instance.timer.unref();
  }

  /**
   * Sets the time limit of a task. When the time is over, `cancel` asks the code to give up and passes on the reason.
   * If the task does not end within the grace period, the instance fails.
   */
  expectTask(instance: I, next: WaitingTask, limits: TaskTimes, cancel: (why: string) => void): void {
    const withinMs = timeOf(next, limits);
    clearTimeout(instance.timer);
    instance.timer = setTimeout(() => {
      cancel(timeIsOver(withinMs));
      const late = `it did not answer task ${next.task}${whyLate(withinMs, limits)}`;
      this.expectWithin(instance, limits.taskGraceMs, late);
    }, withinMs);
    instance.timer.unref();
  }

  /** Fails the instance in a later turn, because the caller is in the middle of its own work. */
  failSoon(instance: I, reason: string, innocent = false): void {
    setImmediate(() => this.fail(instance, reason, innocent));
  }

  fail(instance: I, reason: string, innocent = false): void {
    if (!this.has(instance)) return;
    const { agent, epoch, running } = instance;
    this.#end(instance, 'failed');
    this.#init.failed(agent, epoch, reason.slice(0, reasonLengthMax), innocent, running === undefined);
  }

  /** Changes the epoch of an instance and returns the instance; undefined if there is none. */
  renew(agent: string, from: number, epoch: number): I | undefined {
    const instance = this.#byKey.get(instanceKey(agent, from));
    if (instance === undefined) return undefined;
    this.#byKey.delete(instanceKey(agent, from));
    instance.epoch = epoch;
    this.#byKey.set(instanceKey(agent, epoch), instance);
    return instance;
  }

  stop(agent: string, epoch: number): void {
    const instance = this.#byKey.get(instanceKey(agent, epoch));
    if (instance !== undefined) this.#end(instance, 'asked');
  }

  stopAll(): void {
    for (const instance of this.all) this.#end(instance, 'asked');
  }

  #end(instance: I, why: 'asked' | 'failed'): void {
    clearTimeout(instance.timer);
    this.#byKey.delete(instanceKey(instance.agent, instance.epoch));
    instance.started = false;
    instance.waiting = [];
    this.#init.release(instance, why);
  }
}

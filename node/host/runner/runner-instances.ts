import { type TaskTimes, taskTimeMs, timeIsOver, whyLate } from '../../agents/tasks/agent-outputs.ts';
import type { ReturnCause } from '../../kernel/interface/event.ts';
import type { OnReport, OrderOf } from './ports.ts';

export interface WaitingTask extends OrderOf<'runTask'> {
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
  onReport: OnReport;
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

/** Names an instance among all instances that a node has started. Most orders and reports are such names. */
export interface InstanceName {
  readonly agent: string;
  readonly epoch: number;
}

const keyOf = ({ agent, epoch }: InstanceName): string => `${agent}/${epoch}`;

/** A value for each instance. */
export class InstanceMap<T> {
  readonly #values = new Map<string, T>();

  get(name: InstanceName): T | undefined {
    return this.#values.get(keyOf(name));
  }

  set(name: InstanceName, value: T): void {
    this.#values.set(keyOf(name), value);
  }

  /** Removes the value of an instance, and returns it. */
  take(name: InstanceName): T | undefined {
    const value = this.get(name);
    this.#values.delete(keyOf(name));
    return value;
  }

  /** Moves the value of an instance to its new epoch, and returns it. */
  renew(order: Omit<OrderOf<'renewAgent'>, 'type'>): T | undefined {
    const value = this.take({ agent: order.agent, epoch: order.from });
    if (value !== undefined) this.set(order, value);
    return value;
  }

  values(): MapIterator<T> {
    return this.#values.values();
  }

  clear(): void {
    this.#values.clear();
  }
}

/** The instances of a runner, with their task queues and time limits. */
export class RunnerInstances<I extends RunnerInstance> {
  readonly #init: RunnerInstancesInit<I>;
  readonly #byKey = new InstanceMap<I>();

  constructor(init: RunnerInstancesInit<I>) {
    this.#init = init;
  }

  get all(): I[] {
    return [...this.#byKey.values()];
  }

  /** Whether the instance has neither ended nor failed. */
  has(instance: I): boolean {
    return this.#byKey.get(instance) === instance;
  }

  get(name: InstanceName): I | undefined {
    return this.#byKey.get(name);
  }

  add(instance: I): void {
    this.#byKey.set(instance, instance);
  }

  /**
   * Queues a task at its instance and returns the instance. A task for an instance that has ended is dropped: the node
   * knows of that end and runs the task again.
   */
  queue(order: OrderOf<'runTask'>): I | undefined {
    const instance = this.#byKey.get(order);
    if (instance === undefined) return undefined;
    const { tasksWaitingMax } = this.#init;
    if (instance.waiting.length >= tasksWaitingMax) {
      this.failSoon(instance, `more than ${tasksWaitingMax} tasks wait for it`);
      return undefined;
    }
    // A copy, because a view keeps the whole buffer behind it in memory.
    instance.waiting.push({ ...order, payload: new Uint8Array(order.payload) });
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

  /** Marks a waiting task as cancelled; its code is told once it runs. Returns the instance if it may run the task now. */
  cancel(order: OrderOf<'cancelTask'>): I | undefined {
    const instance = this.#byKey.get(order);
    const found = instance?.waiting.find(({ task }) => task === order.task);
    if (found === undefined) return instance;
    found.isCancelled = true;
    return undefined;
  }

  /** Gives back the tasks that were not begun. */
  recall(name: InstanceName): void {
    const instance = this.#byKey.get(name);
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
      const { agent, epoch } = instance;
      if (this.has(instance)) this.#init.onReport({ type: 'tasksReturned', agent, epoch, tasks, cause });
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
    const why = { reason: reason.slice(0, reasonLengthMax), innocent, atRest: running === undefined };
    this.#init.onReport({ type: 'agentFailed', agent, epoch, ...why });
  }

  /** Changes the epoch of an instance and returns the instance; undefined if there is none. */
  renew(order: OrderOf<'renewAgent'>): I | undefined {
    const instance = this.#byKey.renew(order);
    if (instance !== undefined) instance.epoch = order.epoch;
    return instance;
  }

  stop(name: InstanceName): void {
    const instance = this.#byKey.get(name);
    if (instance !== undefined) this.#end(instance, 'asked');
  }

  stopAll(): void {
    for (const instance of this.all) this.#end(instance, 'asked');
  }

  #end(instance: I, why: 'asked' | 'failed'): void {
    clearTimeout(instance.timer);
    this.#byKey.take(instance);
    instance.started = false;
    instance.waiting = [];
    this.#init.release(instance, why);
  }
}

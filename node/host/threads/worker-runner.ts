import { pathToFileURL } from 'node:url';
import type { Worker } from 'node:worker_threads';
import { isRollback } from '../../agents/model/rollout.ts';
import { ModuleFiles } from '../runner/module-files.ts';
import type { OnReport, Order, OrderOf, Runner, StartedInstance } from '../runner/ports.ts';
import { type InstanceName, newInstance, type RunnerInstance, RunnerInstances } from '../runner/runner-instances.ts';
import { SeparatedAgents } from '../runner/separated-agents.ts';
import { thrownText } from '../runner/thrown-text.ts';
import { PreparedThreads } from './prepared-threads.ts';
import { AgentThread, type AgentThreadLimits } from './thread.ts';
import { spareMb, sparesMax, ThreadPool } from './thread-pool.ts';
import type { SlotEvents, ThreadSlot } from './thread-slot.ts';

/**
 * Limit for the resident memory of the process that threads run in. The allocator keeps much of the memory of a thread
 * that has ended, and the remaining agents must not be charged for it.
 */
export class ResidentLimit {
  #highestSumMb = 0;
  #endedThreads = 0;
  /**
   * Most that ended threads can have left behind: the smallest size of the process since the last one ended. It is never
   * above the highest sum, or else threads that come and go would hide any growth.
   */
  #leftMb = 0;

  /**
   * Takes a measurement and returns the limit, MB. `sumMb`: what the process may have for its present threads.
   * `endedThreads`: the number of threads that were ever told to end.
   */
  next(residentMb: number, sumMb: number, endedThreads: number): number {
    this.#highestSumMb = Math.max(this.#highestSumMb, sumMb);
    if (endedThreads !== this.#endedThreads) this.#leftMb = this.#highestSumMb;
    this.#endedThreads = endedThreads;
    this.#leftMb = Math.min(this.#leftMb, Math.ceil(residentMb));
    return sumMb + this.#leftMb;
  }
}

export interface WorkerLimits extends AgentThreadLimits {
  /** Largest number of agents in a thread, if their type lets them share one. */
  slotsMax: number;
  /** Limit for the heap, and for the buffers, of a shared thread. */
  sharedMbMax: number;
  /** Resident memory that the process may have beyond the limits of all of its threads together. */
  residentMarginMb: number;
  /** Largest number of idle threads, which wait for agents that want their own thread. */
  sparesMax: number;
  /** Time for which idle threads beyond the wanted number are kept. */
  surplusMs: number;
  /** Time limit for the end of a thread. */
  endMsMax: number;
  /** Idle threads are measured only once in this many rounds. */
  measureRestTurns: number;
  /** Largest number of tasks that wait at one instance. */
  tasksWaitingMax: number;
  /** Largest number of module files that are kept. */
  modulesMax: number;
}

const mb = 1024 * 1024;

export const defaultWorkerLimits: WorkerLimits = {
  heapMbMax: 128,
  // Enough for a large state, the one before it, and the copies on their way between them and the node.
  externalMbMax: 384,
  slotsMax: 384,
  sharedMbMax: 512,
  residentMarginMb: 384,
  startTimeoutMs: 15_000,
  taskTimeoutMs: 30_000,
  taskGraceMs: 5_000,
  taskCpuMsMax: 20_000,
  measureRestTurns: 8,
  tasksWaitingMax: 256,
  sparesMax,
  surplusMs: 10_000,
  endMsMax: 10_000,
  modulesMax: 512,
  lineLengthMax: 2_000,
  linesPerSMax: 100,
};

export interface WorkerRunnerInit {
  /** Program of the threads: `worker.ts` or its build. */
  workerUrl: URL;
  /** Directory in which agent modules are kept as files. */
  directory: string;
  /** Environment variables of the agents. */
  variables?: Readonly<Record<string, string>> | undefined;
  onReport: OnReport;
  limits?: Partial<WorkerLimits>;
  /** Receives each line that agents print. */
  log?: (agent: string, line: string) => void;
  /**
   * Called when a thread that was told to end runs on and keeps its memory. Only the end of the process ends it then.
   */
  stuck?: () => void;
  /** Reports the thread that an agent runs in. */
  assigned?: (instance: InstanceName, thread: number) => void;
  /** Called right after each `stateChunk`. Must call `more` when the chunk is processed. Default: in the next turn. */
  afterChunk?: (more: () => void) => void;
  /**
   * Called right after each `taskRan`. Must call `next`, which begins the next task, when the report is sure to arrive
   * even if that task ends the process. Default: at once. `isAwaited`: the next task is already waiting.
   */
  afterRan?: (next: () => void, isAwaited: boolean) => void;
}

interface Instance extends RunnerInstance {
  /** Undefined until the instance has a thread. If it cannot get one, the instance is about to fail. */
  place: { thread: AgentThread; slot: ThreadSlot } | undefined;
}

const atOnce = (next: () => void): void => next();
const measureIntervalMs = 250;

/** Creates a runner of `worker` agents. Throws the file system's error when the directory cannot be created. */
export function createWorkerRunner(init: WorkerRunnerInit): Runner & Pick<WorkerRunner, 'keep' | 'warnAll'> {
  return new WorkerRunner(init);
}

/**
 * Runs each agent in its own thread, or the agents of one type together in a few threads. A crash, a hang or excessive
 * memory use ends only that thread or, in rare cases, the process of all threads. Threads protect agents from each
 * other's faults, not from attacks, so a node gives each type a process of its own.
 */
class WorkerRunner implements Runner {
  readonly #init: WorkerRunnerInit;
  readonly #limits: WorkerLimits;
  readonly #modules: ModuleFiles;
  readonly #instances: RunnerInstances<Instance>;
  readonly #threads: ThreadPool;
  readonly #preparedThreads: PreparedThreads;
  readonly #runningThreads = new Set<AgentThread>();
  /** Shared threads, by the type and the module that their agents have in common. */
  readonly #sharedThreads = new Map<string, Set<AgentThread>>();
  readonly #separatedAgents = new SeparatedAgents();
  readonly #residentLimit = new ResidentLimit();
  #measureTimer: NodeJS.Timeout | undefined;
  #measureTurn = 0;
  #isStopped = false;

  constructor(init: WorkerRunnerInit) {
    this.#init = init;
    this.#limits = { ...defaultWorkerLimits, ...init.limits };
    this.#modules = new ModuleFiles(init.directory, this.#limits.modulesMax);
    this.#threads = new ThreadPool({ ...init, limits: this.#limits });
    this.#preparedThreads = new PreparedThreads(this.#threads, init.onReport, this.#limits.startTimeoutMs);
    this.#instances = new RunnerInstances({
      tasksWaitingMax: this.#limits.tasksWaitingMax,
      release: ({ place }) => place?.thread.leave(place.slot),
      onReport: init.onReport,
    });
  }

  send(order: Order): void {
    if (this.#isStopped) return;
    switch (order.type) {
      case 'startAgent':
        return this.#start(order);
      case 'runTask': {
        const instance = this.#instances.queue(order);
        return instance && this.#runNext(instance);
      }
      case 'storeAnswer': {
        const place = this.#instances.get(order)?.place;
        return place?.thread.answerStore(place.slot, order.answer);
      }
      case 'recallTasks':
        return this.#instances.recall(order);
      case 'cancelTask': {
        const place = this.#instances.cancel(order)?.place;
        return place?.thread.cancel(place.slot, order.task);
      }
      case 'renewAgent': {
        const place = this.#instances.renew(order)?.place;
        return place?.thread.renew(place.slot, order.epoch);
      }
      case 'stopAgent':
        return this.#instances.stop(order);
      case 'prepareAgent':
        return this.#prepare(order);
      case 'releaseAgent':
        return this.#preparedThreads.release(order);
    }
  }

  #start(order: StartedInstance): void {
    const { agent, agentType, epoch, isolation } = order;
    this.#instances.stop(order);
    const instance: Instance = { ...newInstance(agent, epoch), place: undefined };
    this.#instances.add(instance);
    try {
      const moduleUrl = this.#urlOf(order);
      if (isolation === 'type' && !this.#separatedAgents.has(agent)) {
        this.#assign(instance, this.#sharedThread(`${agentType} ${moduleUrl}`), moduleUrl, order);
      } else this.#startAlone(instance, moduleUrl, order);
    } catch (error) {
      this.#instances.failSoon(instance, `it cannot be started: ${thrownText(error)}`);
      return;
    }
    this.#measureNowAndThen();
  }

  /**
   * Starts an agent in the thread that was prepared for it, in an idle one, or in a new one when few others are
   * starting.
   */
  #startAlone(instance: Instance, moduleUrl: string, order: StartedInstance): void {
    const ready = this.#preparedThreads.take(order.agent, order.source) ?? this.#threads.takeSpare();
    if (ready !== undefined) return this.#assign(instance, this.#ownThread(ready), moduleUrl, order);
    void this.#threads.inTurn(() => {
      if (this.#isStopped || !this.#instances.has(instance)) return undefined;
      try {
        const worker = this.#threads.create(this.#limits.heapMbMax);
        this.#assign(instance, this.#ownThread(worker), moduleUrl, order);
        return worker;
      } catch (error) {
        this.#instances.failSoon(instance, `it cannot be started: ${thrownText(error)}`);
        return undefined;
      }
    });
  }

  #assign(instance: Instance, thread: AgentThread, moduleUrl: string, order: StartedInstance): void {
    const { agent, agentType: type, epoch, state, more, identity, change } = order;
    const slot = thread.take(agent, this.#eventsOf(instance));
    instance.place = { thread, slot };
    this.#init.assigned?.(order, thread.id);
    const newerUrl = change?.newer && this.#urlOf(change.newer);
    const versions = change && { from: change.from, to: change.to, isBack: isRollback(change), newerUrl };
    const context = { agent: identity?.agent ?? agent, type, epoch: identity?.epoch ?? epoch };
    thread.start(slot, { moduleUrl, context, state, change: versions, variables: order.variables }, more);
  }

  /** Asks all running tasks to give up. */
  warnAll(why: string): void {
    for (const { place } of this.#instances.all) place?.thread.cancel(place.slot, place.slot.work?.task ?? '', why);
  }

  /** Agents that share a thread need no preparation. */
  #prepare(order: OrderOf<'prepareAgent'>): void {
    const { agent, isolation, migration } = order;
    const reportSoon = (reason: string): void =>
      void setImmediate(() => this.#init.onReport({ type: 'agentPrepared', agent, migration, reason }));
    if (isolation === 'type' && !this.#separatedAgents.has(agent)) return reportSoon('');
    try {
      this.#preparedThreads.prepare(order, this.#urlOf(order));
    } catch (error) {
      reportSoon(`it cannot be started: ${thrownText(error)}`);
    }
  }

  keep(threads: number): void {
    if (!this.#isStopped) this.#threads.keep(threads);
  }

  async stopAll(): Promise<void> {
    this.#isStopped = true;
    clearInterval(this.#measureTimer);
    this.#instances.stopAll();
    this.#preparedThreads.releaseAll();
    for (const thread of this.#runningThreads) thread.end();
    await this.#threads.endAll();
  }

  #urlOf({ source, file }: Pick<StartedInstance, 'source' | 'file'>): string {
    return file === undefined ? this.#modules.urlOf(source) : pathToFileURL(file).href;
  }

  // ---- instances ----

  #eventsOf(instance: Instance): SlotEvents {
    const { agent } = instance;
    const { onReport, log, afterChunk = setImmediate, afterRan = atOnce } = this.#init;
    return {
      chunk: (bytes, more) => {
        onReport({ type: 'stateChunk', agent, epoch: instance.epoch, bytes });
        afterChunk(more);
      },
      started: (state, rows) => {
        instance.started = true;
        onReport({ type: 'agentStarted', agent, epoch: instance.epoch, state, rows });
        this.#runNext(instance);
      },
      ran: (task, ok, value, state, outputs, rows) => {
        onReport({ type: 'taskRan', agent, epoch: instance.epoch, task, ok, value, state, outputs, rows });
        const next = (): void => {
          instance.running = undefined;
          this.#runNext(instance);
        };
        afterRan(next, instance.waiting.length > 0);
      },
      storeCall: (task, call) => onReport({ type: 'storeCall', agent, epoch: instance.epoch, task, call }),
      progress: (task, value) => onReport({ type: 'taskProgress', agent, epoch: instance.epoch, task, value }),
      printed: (line) => log?.(agent, line),
      broke: () => this.#separatedAgents.add(agent),
      failed: (reason, innocent, atRest) => {
        if (atRest) instance.running = undefined;
        this.#instances.fail(instance, reason, innocent);
      },
    };
  }

  #runNext(instance: Instance): void {
    const next = this.#instances.next(instance);
    if (next === undefined || instance.place === undefined) return;
    const { thread, slot } = instance.place;
    thread.run(slot, next);
    if (next.isCancelled === true) thread.cancel(slot, next.task);
  }

  // ---- threads ----

  #ownThread(worker: Worker): AgentThread {
    const { heapMbMax, externalMbMax } = this.#limits;
    return this.#open(worker, 1, heapMbMax, externalMbMax, () => {});
  }

  #sharedThread(common: string): AgentThread {
    const threads = this.#sharedThreads.get(common) ?? new Set();
    for (const thread of threads) if (!thread.isFull) return thread;
    const { slotsMax, sharedMbMax } = this.#limits;
    const worker = this.#threads.create(sharedMbMax);
    const thread = this.#open(worker, slotsMax, sharedMbMax, sharedMbMax, () => {
      threads.delete(thread);
      if (threads.size === 0) this.#sharedThreads.delete(common);
    });
    this.#sharedThreads.set(common, threads.add(thread));
    return thread;
  }

  #open(worker: Worker, slotsMax: number, heapMbMax: number, externalMbMax: number, ended: () => void): AgentThread {
    const thread = new AgentThread({
      worker,
      slotsMax,
      limits: { ...this.#limits, heapMbMax, externalMbMax },
      end: (worker) => {
        this.#runningThreads.delete(thread);
        ended();
        this.#threads.end(worker);
      },
    });
    this.#runningThreads.add(thread);
    return thread;
  }

  /**
   * Checks the memory of the whole process, because some of it belongs to no thread. If it is too much, the largest
   * busy thread is ended, or the largest of all if none is busy.
   */
  #measureAll(): void {
    const threads = [...this.#runningThreads];
    const { residentMarginMb, heapMbMax, externalMbMax } = this.#limits;
    const preparedMb = this.#preparedThreads.size * (heapMbMax + externalMbMax);
    const besideMb = residentMarginMb + this.#threads.spares * spareMb + preparedMb;
    const sumMb = threads.reduce((sum, { mbMax }) => sum + mbMax, besideMb);
    const residentMb = process.memoryUsage.rss() / mb;
    const mayHaveMb = this.#residentLimit.next(residentMb, sumMb, this.#threads.ended);
    if (residentMb <= mayHaveMb) return;
    const [largest] = threads.sort((a, b) => Number(b.isBusy) - Number(a.isBusy) || b.heldMb - a.heldMb);
    largest?.breakFor(`its process needs more than the ${mayHaveMb} MB of memory that all agents in it have together`);
  }

  #measureNowAndThen(): void {
    if (this.#measureTimer !== undefined) return;
    this.#measureTimer = setInterval(() => {
      this.#measureTurn = (this.#measureTurn + 1) % this.#limits.measureRestTurns;
      for (const thread of this.#runningThreads) if (thread.isBusy || this.#measureTurn === 0) void thread.measure();
      this.#measureAll();
    }, measureIntervalMs);
    this.#measureTimer.unref();
  }
}

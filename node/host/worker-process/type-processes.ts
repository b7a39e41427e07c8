import { advised } from '../confinement/confinement.ts';
import type { Order, OrderOf, Runner } from '../runner/ports.ts';
import { InstanceMap, type InstanceName } from '../runner/runner-instances.ts';
import { SeparatedAgents } from '../runner/separated-agents.ts';
import { sparesMax } from '../threads/thread-pool.ts';
import { WorkerProcessRunner, type WorkerProcessRunnerInit, type WorkerProcessUse } from './client.ts';

export interface TypeProcessesInit extends Omit<WorkerProcessRunnerInit, 'type' | 'separatedAgents'> {
  /** Time for which a type keeps its process after its last agent, which may be about to start again. */
  lingerMs?: number;
}

/** A worker process, and the agents in it. All of them have one type. */
interface TypeProcess {
  readonly runner: WorkerProcessRunner;
  /** Undefined while the process is the spare one. */
  type: string | undefined;
  /** Number of started instances, and of agents that are prepared for a migration. */
  users: number;
  lingerTimer: NodeJS.Timeout | undefined;
  /** The idle threads that the process was last told to keep. */
  threads: number | undefined;
  use: WorkerProcessUse;
}

const lingerMsDefault = 2_000;
/** The next spare process does not take the processor from the agents that have just taken the last one. */
const spareAfterMs = 1_000;

/**
 * Runs `worker` agents, in one confined process for each type. Starting a process takes longer than a whole failover,
 * so one spare process with idle threads waits for the first agent of a type that has no process here. The spare
 * process is confined from its start, and has seen no code.
 */
export class TypeProcesses implements Runner {
  readonly #init: TypeProcessesInit;
  readonly #separatedAgents = new SeparatedAgents();
  readonly #byType = new Map<string, TypeProcess>();
  readonly #byInstance = new InstanceMap<TypeProcess>();
  readonly #prepared = new Map<string, { migration: number; process: TypeProcess }>();
  readonly #endings = new Set<Promise<void>>();
  #spare: TypeProcess | undefined;
  /** The idle threads that each type needs on this node. */
  #threadsByType = new Map<string, number>();
  #spareTimer: NodeJS.Timeout | undefined;
  /** Processor time of all processes, including those that have ended. */
  #cpuMs = 0;
  #isStopped = false;

  constructor(init: TypeProcessesInit) {
    this.#init = init;
  }

  send(order: Order): void {
    if (this.#isStopped) return;
    switch (order.type) {
      case 'startAgent':
        return this.#start(order);
      case 'stopAgent':
        return this.#stop(order);
      case 'renewAgent':
        return this.#byInstance.renew(order)?.runner.send(order);
      case 'prepareAgent':
        return this.#prepare(order);
      case 'releaseAgent':
        for (const { runner } of this.#byType.values()) runner.send(order);
        return this.#endPrepared(order);
      case 'keepThreads':
        return this.#divideThreads(order);
      default:
        return this.#byInstance.get(order)?.runner.send(order);
    }
  }

  #start(order: OrderOf<'startAgent'>): void {
    const { agent, agentType, epoch } = order;
    this.#stop({ type: 'stopAgent', agent, epoch });
    const process = this.#use(agentType);
    this.#byInstance.set(order, process);
    process.runner.send(order);
    // The start has used the prepared thread, or that thread ends when the migration is released.
    if (this.#prepared.get(agent)?.process === process) this.#forgetPrepared(agent);
  }

  #stop(order: OrderOf<'stopAgent'>): void {
    this.#byInstance.get(order)?.runner.send(order);
    this.#forgetInstance(order);
  }

  #prepare(order: OrderOf<'prepareAgent'>): void {
    const { agent, agentType, migration } = order;
    const process = this.#use(agentType);
    this.#forgetPrepared(agent);
    this.#prepared.set(agent, { migration, process });
    process.runner.send(order);
  }

  #endPrepared({ agent, migration }: { agent: string; migration: number }): void {
    if (this.#prepared.get(agent)?.migration === migration) this.#forgetPrepared(agent);
  }

  #divideThreads({ threads, weights }: OrderOf<'keepThreads'>): void {
    const total = Math.min(threads, sparesMax);
    const sum = weights.values().reduce((a, b) => a + b, 0) || 1;
    this.#threadsByType = new Map(weights.entries().map(([type, weight]) => [type, Math.ceil((total * weight) / sum)]));
    this.#keepSpares();
  }

  async stopAll(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#spareTimer);
    for (const process of this.#all()) this.#end(process);
    await Promise.all(this.#endings);
    await this.#init.scratch.settled();
  }

  #all(): TypeProcess[] {
    return [...this.#byType.values(), ...(this.#spare === undefined ? [] : [this.#spare])];
  }

  // ---- the process of a type ----

  /** Returns the process of the type, which stays until `#leave` is called as often. */
  #use(type: string): TypeProcess {
    const process = this.#byType.get(type) ?? this.#takeSpare(type) ?? this.#create(type);
    if (!this.#byType.has(type)) {
      process.type = type;
      this.#byType.set(type, process);
      this.#keepSparesSoon();
    }
    clearTimeout(process.lingerTimer);
    process.users += 1;
    return process;
  }

  #takeSpare(type: string): TypeProcess | undefined {
    if (this.#init.confinement.hasGrants(type)) return undefined;
    const spare = this.#spare;
    this.#spare = undefined;
    return spare;
  }

  #create(type: string | undefined): TypeProcess {
    const runner = new WorkerProcessRunner({
      ...this.#init,
      type,
      separatedAgents: this.#separatedAgents,
      onReport: (report) => {
        if (report.type === 'agentFailed') this.#forgetInstance(report);
        if (report.type === 'agentPrepared' && report.reason !== '') this.#endPrepared(report);
        this.#init.onReport(advised(report));
      },
      used: (use) => this.#onUse(process, use),
    });
    const use = { cpuMs: 0, residentBytes: 0 };
    const process: TypeProcess = { runner, type, users: 0, lingerTimer: undefined, threads: undefined, use };
    return process;
  }

  #forgetInstance(name: InstanceName): void {
    const process = this.#byInstance.take(name);
    if (process !== undefined) this.#leave(process);
  }

  #forgetPrepared(agent: string): void {
    const prepared = this.#prepared.get(agent);
    this.#prepared.delete(agent);
    if (prepared !== undefined) this.#leave(prepared.process);
  }

  #leave(process: TypeProcess): void {
    process.users -= 1;
    if (process.users > 0 || this.#isStopped) return;
    process.lingerTimer = setTimeout(() => {
      this.#end(process);
      this.#keepSpares();
    }, this.#init.lingerMs ?? lingerMsDefault).unref();
  }

  #end(process: TypeProcess): void {
    clearTimeout(process.lingerTimer);
    if (process.type === undefined) this.#spare = undefined;
    else this.#byType.delete(process.type);
    const ending: Promise<void> = process.runner.stopAll().then(() => void this.#endings.delete(ending));
    this.#endings.add(ending);
    this.#reportUse();
  }

  // ---- spare threads, and the spare process ----

  #keepSparesSoon(): void {
    this.#spareTimer ??= setTimeout(() => {
      this.#spareTimer = undefined;
      this.#keepSpares();
    }, spareAfterMs).unref();
  }

  /** The spare process has the threads of the neediest type that could take it, and exists only while there is one. */
  #keepSpares(): void {
    if (this.#isStopped || this.#spareTimer !== undefined) return;
    for (const [type, process] of this.#byType) keepThreads(process, this.#threadsByType.get(type) ?? 0);
    const absent = [...this.#threadsByType].filter(
      ([type]) => !this.#byType.has(type) && !this.#init.confinement.hasGrants(type),
    );
    if (absent.length > 0) {
      this.#spare ??= this.#create(undefined);
      keepThreads(this.#spare, Math.max(...absent.map(([, threads]) => threads)));
    } else if (this.#spare !== undefined) this.#end(this.#spare);
  }

  // ---- usage ----

  #onUse(process: TypeProcess, use: WorkerProcessUse): void {
    // A process that has replaced a crashed one counts from zero.
    this.#cpuMs += use.cpuMs < process.use.cpuMs ? use.cpuMs : use.cpuMs - process.use.cpuMs;
    process.use = use;
    this.#reportUse();
  }

  #reportUse(): void {
    const residentBytes = this.#all().reduce((sum, { use }) => sum + use.residentBytes, 0);
    this.#init.used?.({ cpuMs: this.#cpuMs, residentBytes });
  }
}

function keepThreads(process: TypeProcess, threads: number): void {
  if (process.threads !== threads) process.runner.keep(threads);
  process.threads = threads;
}

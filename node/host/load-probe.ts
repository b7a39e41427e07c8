import type { LoadSample } from '../kernel/interface/event.ts';
import type { WorkerProcessUse } from './worker-process/client.ts';

/** Measures what this process and the worker process use: share of a core, and resident memory. */
export class LoadProbe {
  #cpu = process.cpuUsage();
  #atMs = performance.now();
  #agentsCpuMs = 0;
  #ownCpu = 0;

  /** Share of a core that this process alone used between the last two samples. */
  get ownCpu(): number {
    return this.#ownCpu;
  }

  /**
   * Returns the load since the last sample. `agents`: what the worker process has used since its start. It may be
   * another process than at the last sample.
   */
  sample(agents: WorkerProcessUse = { cpuMs: 0, residentBytes: 0 }): Omit<LoadSample, 'loopDelayMs'> {
    const nowMs = performance.now();
    const { user, system } = process.cpuUsage(this.#cpu);
    const elapsedMs = Math.max(1, nowMs - this.#atMs);
    this.#cpu = process.cpuUsage();
    this.#atMs = nowMs;
    const agentsMs = agents.cpuMs < this.#agentsCpuMs ? agents.cpuMs : agents.cpuMs - this.#agentsCpuMs;
    this.#agentsCpuMs = agents.cpuMs;
    this.#ownCpu = (user + system) / 1_000 / elapsedMs;
    return {
      cpu: ((user + system) / 1_000 + agentsMs) / elapsedMs,
      memoryBytes: process.memoryUsage.rss() + agents.residentBytes,
    };
  }
}

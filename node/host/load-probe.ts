import { statfs } from 'node:fs/promises';
import { setFlagsFromString } from 'node:v8';
import type { DiskSample, LoadSample } from '../kernel/interface/event.ts';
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

/** The reserve is at most this share of the disk. */
const reserveShareMax = 0.25;

/** Measures the space on the disk of a directory. A disk that hangs must not hold up the node, so values lag by one call. */
export class DiskProbe {
  readonly #directory: string;
  readonly #reserveBytes: number;
  #latest: DiskSample | undefined;
  #isMeasuring = false;

  constructor(directory: string, reserveMb: number) {
    this.#directory = directory;
    this.#reserveBytes = reserveMb * 1_000_000;
  }

  get latest(): DiskSample | undefined {
    return this.#latest;
  }

  /** Renews `latest`, unless the last measurement is still under way or this one fails. */
  async measure(): Promise<void> {
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    const space = await statfs(this.#directory).catch(() => undefined);
    this.#isMeasuring = false;
    // Some network file systems report no size at all.
    if (space === undefined || space.blocks === 0) return;
    const reserveBytes = Math.min(this.#reserveBytes, Math.floor(space.blocks * space.bsize * reserveShareMax));
    this.#latest = { freeBytes: space.bavail * space.bsize, reserveBytes };
  }
}

export interface MemoryReturnInit {
  /** Resident memory of this process, bytes. */
  residentBytes?: () => number;
  /** Sets or clears a flag of V8. */
  setFlag?: (flag: string) => void;
  /** Number from 0 to 1 that decides for how long this process has to be idle. */
  random?: () => number;
}

/** Growth since memory was last returned from which returning it is worthwhile. */
const grownBytesMin = 16 * 1024 * 1024;
/** A process that uses no more than this share of a core for a number of samples in a row is idle. */
const calmCpuMax = 0.3;
/**
 * Smallest and largest such number. Nodes that start together on one machine would otherwise all collect their garbage
 * at the same time, and keep the leader waiting.
 */
const calmSamples = { min: 20, max: 80 };
/** Number of samples for which the flag stays set. V8's own timer runs every 8 s, and collects garbage twice. */
const reducingSamples = 20;

/**
 * Makes V8 return memory to the system after a burst of work. By itself, V8 keeps the pages until the process allocates
 * next to nothing. A node never gets there, because of its gossip and heartbeats, and stayed at twice its size. While
 * `--optimize-for-size` is set, V8's memory reducer runs all the same, in small steps. The flag is cleared again,
 * because code that is compiled under it is slower.
 */
export class MemoryReturn {
  readonly #residentBytes: () => number;
  readonly #setFlag: (flag: string) => void;
  readonly #calmSamplesMin: number;
  /** Smallest size since memory was last returned. It begins at 0, because the start of a node is such a burst, too. */
  #leastBytes = 0;
  #calmSamples = 0;
  #reducingSamples = 0;

  constructor({
    residentBytes = process.memoryUsage.rss,
    setFlag = setFlagsFromString,
    random = Math.random,
  }: MemoryReturnInit = {}) {
    this.#residentBytes = residentBytes;
    this.#setFlag = setFlag;
    this.#calmSamplesMin = calmSamples.min + Math.floor(random() * (calmSamples.max - calmSamples.min));
  }

  /** Must be called every second. `cpu`: share of a core that was used since the last call. */
  sample(cpu: number): void {
    const bytes = this.#residentBytes();
    if (this.#reducingSamples > 0) {
      this.#reducingSamples -= 1;
      if (this.#reducingSamples > 0) return;
      this.#setFlag('--no-optimize-for-size');
      this.#leastBytes = bytes;
      return;
    }
    this.#calmSamples = cpu <= calmCpuMax ? this.#calmSamples + 1 : 0;
    if (this.#calmSamples < this.#calmSamplesMin) return;
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    if (bytes - this.#leastBytes < grownBytesMin) return;
    this.#calmSamples = 0;
    this.#reducingSamples = reducingSamples;
    this.#setFlag('--optimize-for-size');
  }
}

import { PerformanceObserver } from 'node:perf_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { threadCpuMs } from '../../leader-alone.ts';

interface Span {
  fromMs: number;
  toMs: number;
}

/** The longest turn of a phase, and the longest in which no garbage of the old generation was collected, ms. */
export interface Longest {
  ms: number;
  withoutFullGcMs: number;
}

/** `NODE_PERFORMANCE_GC_MINOR`: a collection of the young generation, which is part of any work. */
const minorGc = 1;

/** Records the processor time of each turn of the event loop, by phase. */
export class Turns {
  readonly #turns: (Span & { phase: string; cpuMs: number })[] = [];
  readonly #collections: Span[] = [];
  readonly #observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as unknown as { detail: { kind: number } }).detail;
      if (kind !== minorGc) this.#collections.push({ fromMs: entry.startTime, toMs: entry.startTime + entry.duration });
    }
  });

  constructor() {
    this.#observer.observe({ entryTypes: ['gc'] });
  }

  /** Runs work, and the tasks of the garbage collector that follow it. A timer finds the turns of work that awaits. */
  async run<T>(phase: string, work: () => T | Promise<T>): Promise<T> {
    let last = { atMs: performance.now(), cpuMs: threadCpuMs() };
    const endTurn = (): void => {
      const now = { atMs: performance.now(), cpuMs: threadCpuMs() };
      this.#turns.push({ phase, fromMs: last.atMs, toMs: now.atMs, cpuMs: now.cpuMs - last.cpuMs });
      last = now;
    };
    const timer = setInterval(endTurn, 1);
    try {
      return await work();
    } finally {
      clearInterval(timer);
      endTurn();
      await nextTurn();
      endTurn();
    }
  }

  /** Ends the recording. */
  longest(): Map<string, Longest> {
    this.#observer.disconnect();
    const longest = new Map<string, Longest>();
    for (const { phase, fromMs, toMs, cpuMs } of this.#turns) {
      const known = longest.get(phase) ?? { ms: 0, withoutFullGcMs: 0 };
      longest.set(phase, known);
      known.ms = Math.max(known.ms, cpuMs);
      if (cpuMs <= known.withoutFullGcMs) continue;
      if (!this.#collections.some((gc) => gc.fromMs < toMs && gc.toMs > fromMs)) known.withoutFullGcMs = cpuMs;
    }
    return longest;
  }
}

import { join } from 'node:path';
import { flowLimits } from '../../flows/model/limits.ts';
import type { Code } from '../../flows/model/manifest.ts';
import { AgentProcess } from '../processes/agent-process.ts';
import { defaultLineLimits } from '../runner/line-limits.ts';
import { filesMaxOf, ProcessTable, usageBySession } from '../runner/process-table.ts';
import { Scratch } from '../runner/scratch.ts';

export interface ExecutorProcessesInit {
  /** A directory of the node alone. */
  directory: string;
  /** The files of the node's executors. The order `load` tells an executor the deployed code. */
  executorPrograms: Record<Code['runtime'], string>;
  interpreters: ReadonlyMap<string, string>;
  variables: Readonly<Record<string, string>> | undefined;
  warn(text: string): void;
}

export interface ProcessEvents {
  line(line: string): void;
  printed(line: string): void;
  broken(reason: string): void;
}

export interface ExecutorProcess {
  send(lines: string): void;
  /** Resolves when the process has read its input, or has ended. */
  drained?(): Promise<void>;
  end(): void;
}

interface Watched {
  process: AgentProcess;
  /** Undefined for the spare process. */
  events: ProcessEvents | undefined;
  /** Rounds of the watch since its last line. */
  silentRounds: number;
}

const memoryMbMax = 1_024;
/** The system's limit stops a process that grows faster than the watch notices, and allows for what V8 only reserves. */
const dataMbMax = 3_072;
/**
 * Limit of open files, by which the programs that an executor has left behind are also recognized. It is an odd number,
 * because any program may have 4,096, the default of Linux.
 */
const filesMax = 4_091;
const roundMs = 2_000;
const silentRoundsMax = 15;
/** Time for the last orders to arrive, and then from SIGTERM to SIGKILL. */
const graceMs = 250;
/** The next spare process does not take the processor from the one that has just got work. */
const spareAfterMs = 1_000;
/** Python orders a set of texts differently in each process without this, and a replay would take another way. */
const sameHashes = { PYTHONHASHSEED: '0' };
const mb = 1024 * 1024;

/** The processes in which users' flows run. They protect the node against accidents, not against attacks. */
export class ExecutorProcesses {
  readonly #init: ExecutorProcessesInit;
  readonly #table: ProcessTable;
  readonly #scratch: Scratch;
  readonly #working = new Set<Watched>();
  /** A process of Node that has loaded no code yet: booting takes most of the time in which a run wakes. */
  #spare: Watched | undefined;
  #spareFromMs = 0;
  #watch: NodeJS.Timeout | undefined;

  constructor(init: ExecutorProcessesInit) {
    this.#init = init;
    this.#table = new ProcessTable(join(init.directory, 'running'), (pid) => filesMaxOf(pid) === filesMax);
    this.#scratch = new Scratch({ directory: join(init.directory, 'scratch'), trouble: init.warn });
  }

  keepSpare(isWanted: boolean): void {
    if (!isWanted) {
      void this.#spare?.process.end('killed');
      this.#spare = undefined;
    } else if (performance.now() >= this.#spareFromMs) this.#spare ??= this.#spawnNode();
  }

  /** Throws if the process cannot be started. */
  start(runtime: Code['runtime'], events: ProcessEvents): ExecutorProcess {
    const watched =
      runtime === 'node'
        ? this.#takeNode()
        : this.#spawn(this.#interpreter(runtime), this.#init.executorPrograms[runtime], sameHashes);
    watched.events = events;
    this.#working.add(watched);
    this.#watch ??= setInterval(() => void this.#look(), roundMs).unref();
    return {
      send: (lines) => watched.process.send(lines),
      drained: () => watched.process.drained(),
      end: () => {
        this.#working.delete(watched);
        setTimeout(() => void watched.process.end('asked'), graceMs).unref();
      },
    };
  }

  #interpreter(name: string): string {
    const path = this.#init.interpreters.get(name);
    if (path === undefined) throw new Error(`this node has no interpreter "${name}"`);
    return path;
  }

  #takeNode(): Watched {
    const watched = this.#spare ?? this.#spawnNode();
    this.#spare = undefined;
    this.#spareFromMs = performance.now() + spareAfterMs;
    return watched;
  }

  #spawnNode(): Watched {
    const { executorPrograms, directory } = this.#init;
    return this.#spawn(process.execPath, executorPrograms.node, { NODE_COMPILE_CACHE: join(directory, 'compiled') });
  }

  #spawn(interpreter: string, file: string, variables?: Record<string, string>): Watched {
    const { lineLengthMax, linesPerSMax } = defaultLineLimits;
    const started = new AgentProcess({
      interpreter,
      file,
      variables: { ...variables, ...this.#init.variables },
      scratch: this.#scratch,
      // Its runs go on in a process with an empty directory.
      warn: (why) => watched.events?.broken(why),
      table: this.#table,
      dataMbMax,
      filesMax,
      graceMs,
      // A value is JSON inside a JSON string, and Python escapes all but ASCII.
      lineBytesMax: 4 * flowLimits.valueBytesMax,
      printed: { lineLengthMax, linesPerSMax, write: (line) => watched.events?.printed(line) },
      onLine: (line) => {
        watched.silentRounds = 0;
        watched.events?.line(line);
      },
      onBroken: (reason) => {
        if (this.#spare === watched) this.#spare = undefined;
        watched.events?.broken(reason);
      },
    });
    const watched: Watched = { process: started, events: undefined, silentRounds: 0 };
    return watched;
  }

  /** Counts rounds and not time, so that a node which stood still accuses no process. */
  async #look(): Promise<void> {
    if (this.#working.size === 0) {
      clearInterval(this.#watch);
      this.#watch = undefined;
      return;
    }
    const usage = await usageBySession();
    for (const watched of this.#working) {
      const { process: running, events } = watched;
      if ((usage.get(running.pid ?? 0)?.residentBytes ?? 0) > memoryMbMax * mb) {
        events?.broken(`it needs more than the ${memoryMbMax} MB of memory that an executor has`);
      } else if (++watched.silentRounds > silentRoundsMax) {
        events?.broken(`its code has not paused for ${(silentRoundsMax * roundMs) / 1_000} s`);
      } else running.send('{"type":"ping"}');
    }
  }
}

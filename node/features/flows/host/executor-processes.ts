import { createHash } from 'node:crypto';
import { copyFileSync, mkdirSync, renameSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Confinement } from '../../../host/confinement/confinement.ts';
import { AgentProcess } from '../../../host/processes/agent-process.ts';
import { defaultLineLimits } from '../../../host/runner/line-limits.ts';
import { filesMaxOf, ProcessTable, usageBySession } from '../../../host/runner/process-table.ts';
import { Scratch } from '../../../host/runner/scratch.ts';
import { flowLimits } from '../../flows/model/limits.ts';
import type { Code } from '../../flows/model/manifest.ts';

export interface ExecutorProcessesInit {
  /** A directory of the node alone. */
  directory: string;
  /** The files of the node's executors. The order `load` tells an executor the deployed code. */
  executorPrograms: Record<Code['runtime'], string>;
  interpreters: ReadonlyMap<string, string>;
  confinement: Confinement;
  variables: Readonly<Record<string, string>> | undefined;
  warn(text: string): void;
}

export interface ProcessEvents {
  line(line: string): void;
  printed(line: string): void;
  broken(reason: string): void;
}

/** The code that an executor is started for. */
interface ExecutedCode {
  type: string;
  runtime: Code['runtime'];
  file: string;
}

export interface ExecutorProcess {
  /** The copy of the code that the process can read. */
  file: string;
  send(lines: string): void;
  /** Resolves when the process has read its input, or has ended. */
  drained?(): Promise<void>;
  end(): void;
}

interface Watched {
  process: AgentProcess;
  /** Has the code and what Node has compiled of it. A spare process is confined to it before it knows its type. */
  codeDirectory: string;
  /** Undefined for the spare process. */
  events: ProcessEvents | undefined;
  /** Rounds of the watch since its last line. */
  silentRounds: number;
}

interface Opening {
  runtime: Code['runtime'];
  interpreter: string;
  /** Undefined for the spare process. */
  type: string | undefined;
  codeDirectory: string;
}

/** Resident memory of an executor. */
export const memoryMbMax = 1_024;
/** The system's limit stops a process that grows faster than the watch notices, and allows for what V8 only reserves. */
const dataMbMax = 3_072;
/**
 * Limit of open files, by which the programs that an executor has left behind are also recognized. It is an odd number,
 * because any program may have 4,096, the default of Linux.
 */
const filesMax = 4_091;
/** Interval at which executors are measured and pinged. */
export const roundMs = 2_000;
/** An executor that answers no ping for this many rounds is ended. */
export const silentRoundsMax = 15;
/** Time for the last orders to arrive, and then from SIGTERM to SIGKILL. */
const graceMs = 250;
/** The next spare process does not take the processor from the one that has just got work. */
const spareAfterMs = 1_000;
/** Python orders a set of texts differently in each process without this, and a replay would take another way. */
const sameHashes = { PYTHONHASHSEED: '0' };
const mb = 1024 * 1024;

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex');

function moveIfPossible(from: string, to: string): void {
  try {
    renameSync(from, to);
  } catch {
    // There is no compiled code yet, or another executor of the type has it or has left its own.
  }
}

/** The confined processes in which users' flows run. */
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
    mkdirSync(join(init.directory, 'compiled'), { recursive: true, mode: 0o700 });
  }

  keepSpare(isWanted: boolean): void {
    if (!isWanted) {
      if (this.#spare !== undefined) this.#end(this.#spare, 'killed');
      this.#spare = undefined;
    } else if (performance.now() >= this.#spareFromMs) this.#spare ??= this.#spawn('node', undefined);
  }

  /** Throws if the process cannot be started. */
  start(code: ExecutedCode, events: ProcessEvents): ExecutorProcess {
    const watched = this.#takeSpare(code) ?? this.#spawn(code.runtime, code.type);
    const file = join(watched.codeDirectory, basename(code.file));
    try {
      copyFileSync(code.file, file);
    } catch (error) {
      this.#end(watched, 'killed');
      throw error;
    }
    // Compiled code is as private as its source, and one type must not plant any for another.
    const compiled = join(watched.codeDirectory, 'compiled');
    const kept = join(this.#init.directory, 'compiled', hashOf(`${code.type} ${code.file}`));
    moveIfPossible(kept, compiled);
    watched.events = events;
    this.#working.add(watched);
    this.#watch ??= setInterval(() => void this.#look(), roundMs).unref();
    return {
      file,
      send: (lines) => watched.process.send(lines),
      drained: () => watched.process.drained(),
      end: () => {
        this.#working.delete(watched);
        moveIfPossible(compiled, kept);
        setTimeout(() => this.#end(watched, 'asked'), graceMs).unref();
      },
    };
  }

  #interpreter(name: string): string {
    const path = this.#init.interpreters.get(name);
    if (path === undefined) throw new Error(`this node has no interpreter "${name}"`);
    return path;
  }

  #takeSpare({ type, runtime }: ExecutedCode): Watched | undefined {
    if (runtime !== 'node' || this.#init.confinement.hasGrants(type)) return undefined;
    const watched = this.#spare;
    this.#spare = undefined;
    this.#spareFromMs = performance.now() + spareAfterMs;
    return watched;
  }

  #end({ process, codeDirectory }: Watched, how: 'asked' | 'killed'): void {
    void process.end(how).then(() => this.#scratch.remove(codeDirectory));
  }

  #spawn(runtime: Code['runtime'], type: string | undefined): Watched {
    const interpreter = runtime === 'node' ? process.execPath : this.#interpreter(runtime);
    const codeDirectory = this.#scratch.make((mbMax) =>
      watched.events?.broken(`it has more than ${mbMax} MB of files beside its code`),
    );
    let watched: Watched;
    try {
      const process = this.#open({ runtime, interpreter, type, codeDirectory }, () => watched);
      watched = { process, codeDirectory, events: undefined, silentRounds: 0 };
    } catch (error) {
      this.#scratch.remove(codeDirectory);
      throw error;
    }
    return watched;
  }

  #open({ runtime, interpreter, type, codeDirectory }: Opening, watched: () => Watched): AgentProcess {
    const { executorPrograms, confinement } = this.#init;
    const variables = runtime === 'node' ? { CONCLAVE_COMPILED: join(codeDirectory, 'compiled') } : sameHashes;
    const { lineLengthMax, linesPerSMax } = defaultLineLimits;
    return new AgentProcess({
      interpreter,
      file: executorPrograms[runtime],
      confinement,
      type,
      writable: [codeDirectory],
      variables: { ...variables, ...this.#init.variables },
      scratch: this.#scratch,
      // Its runs continue in a process with an empty directory.
      warn: (why) => watched().events?.broken(why),
      table: this.#table,
      dataMbMax,
      filesMax,
      graceMs,
      // A value is JSON inside a JSON string, and Python escapes all but ASCII.
      lineBytesMax: 4 * flowLimits.valueBytesMax,
      printed: { lineLengthMax, linesPerSMax, write: (line) => watched().events?.printed(line) },
      onLine: (line) => {
        watched().silentRounds = 0;
        watched().events?.line(line);
      },
      onBroken: (reason) => {
        if (this.#spare === watched()) this.keepSpare(false);
        watched().events?.broken(reason);
      },
    });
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

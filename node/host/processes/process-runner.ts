import { dirname, join } from 'node:path';
import type { Confinement } from '../confinement/confinement.ts';
import { advised } from '../confinement/confinement.ts';
import type { LineChannelEvents } from '../json-rpc/line-channel.ts';
import { type LineInstance, LineRunner } from '../json-rpc/line-runner.ts';
import { defaultLineLimits, type LineLimits } from '../runner/line-limits.ts';
import { ModuleFiles } from '../runner/module-files.ts';
import { cpuIsOver, memoryIsOver, Overrun } from '../runner/overrun.ts';
import type { OnReport, Runner, StartedInstance } from '../runner/ports.ts';
import { ProcessTable, type Usage, usageBySession } from '../runner/process-table.ts';
import { endPackageScope, Scratch } from '../runner/scratch.ts';
import { AgentProcess } from './agent-process.ts';

export interface ProcessLimits extends LineLimits {
  /** Resident memory of the process with its children, measured periodically. */
  memoryMbMax: number;
  /** Further memory of a program that may have a large state: for its objects, and two encodings of them. */
  partsMemoryMb: number;
  /** Processor time of one task or of a start, with that of children. */
  cpuMsMax: number;
  /** Time from SIGTERM to SIGKILL. */
  graceMs: number;
  filesMax: number;
  /** Disk space of an agent's directory, measured periodically. */
  scratchMbMax?: number;
  /** Interval in which every directory is measured. It is longer if there are many. */
  scratchRoundMs?: number;
}

export const defaultProcessLimits: ProcessLimits = {
  ...defaultLineLimits,
  memoryMbMax: 256,
  partsMemoryMb: 768,
  cpuMsMax: 20_000,
  graceMs: 500,
  filesMax: 512,
};

export interface ProcessRunnerInit {
  /** A directory of the node alone, for code, the agents' working directories and the table of processes. */
  directory: string;
  /** The interpreters that the node's operator allows: name → absolute path. */
  interpreters: ReadonlyMap<string, string>;
  confinement: Confinement;
  /** Additional environment variables of agents. */
  variables?: Readonly<Record<string, string>>;
  onReport: OnReport;
  limits?: Partial<ProcessLimits>;
  /** Receives what agents print on their error stream, line by line. */
  log?: (agent: string, line: string) => void;
  /** Receives the reason why files that agents left cannot be removed: once. */
  trouble?: (reason: string) => void;
}

const mb = 1024 * 1024;
/**
 * Distance of the system's memory limit from the measured one. The system's limit stops processes that grow faster than
 * the measurements notice; the distance allows for memory that engines such as V8 reserve without using it.
 */
const reservedMb = 1_024;

/**
 * Creates the runner of `process` agents and ends processes that an earlier process of this node left. Throws the file
 * system's error if the directory cannot be created.
 */
export function createProcessRunner(init: ProcessRunnerInit): Runner {
  const limits = { ...defaultProcessLimits, ...init.limits };
  const processes = new Processes(init, limits);
  const runner: LineRunner<AgentProcess> = new LineRunner({
    limits,
    onReport: (report) => init.onReport(advised(report)),
    offersParts: true,
    open: (order, events) => processes.open(order, events, runner),
    begins: ({ channel }) => processes.forgetTime(channel),
    look: () => processes.judgeAll(runner),
    close: () => processes.close(),
  });
  return runner;
}

/** Runs each agent in a confined process of its own. */
class Processes {
  readonly #init: ProcessRunnerInit;
  readonly #limits: ProcessLimits;
  readonly #files: ModuleFiles;
  readonly #table: ProcessTable;
  readonly #scratch: Scratch;
  /** Processor time at the start of the running task; missing until the first measurement. */
  readonly #cpuUse = new WeakMap<AgentProcess, { beforeMs: number; overrun: Overrun }>();
  readonly #memoryOverruns = new WeakMap<AgentProcess, Overrun>();

  constructor(init: ProcessRunnerInit, limits: ProcessLimits) {
    this.#init = init;
    this.#limits = limits;
    this.#files = new ModuleFiles(join(init.directory, 'code'), limits.filesMax, 'code');
    this.#table = new ProcessTable(join(init.directory, 'running'));
    this.#scratch = new Scratch({
      directory: join(init.directory, 'scratch'),
      trouble: (reason) => init.trouble?.(reason),
      mbMax: limits.scratchMbMax,
      roundMs: limits.scratchRoundMs,
    });
  }

  open(order: StartedInstance, { line, broken }: LineChannelEvents, runner: LineRunner<AgentProcess>): AgentProcess {
    const { agent, agentType: type, source, file, interpreter = '', variables } = order;
    const { interpreters, confinement, log } = this.#init;
    const path = interpreters.get(interpreter);
    if (path === undefined) throw new Error(`this node has no interpreter "${interpreter}"`);
    const { memoryMbMax, partsMemoryMb, lineBytesMax, graceMs, lineLengthMax, linesPerSMax } = this.#limits;
    const code = file ?? this.#files.fileOf(source);
    const opened: AgentProcess = new AgentProcess({
      interpreter: path,
      file: code,
      readable: endPackageScope(dirname(code)),
      confinement,
      type,
      variables: { ...variables, ...this.#init.variables },
      scratch: this.#scratch,
      warn(why) {
        const instance = runner.all.find(({ channel }) => channel === opened);
        if (instance?.running !== undefined) runner.warn(instance, why);
      },
      table: this.#table,
      dataMbMax: memoryMbMax + partsMemoryMb + reservedMb,
      lineBytesMax,
      graceMs,
      printed: { lineLengthMax, linesPerSMax, write: (text) => log?.(agent, text) },
      onLine: line,
      onBroken: broken,
    });
    this.#cpuUse.set(opened, { beforeMs: 0, overrun: new Overrun('cpu') });
    this.#memoryOverruns.set(opened, new Overrun('memory'));
    return opened;
  }

  close(): Promise<void> {
    return this.#scratch.settled();
  }

  forgetTime(channel: AgentProcess | undefined): void {
    if (channel !== undefined) this.#cpuUse.delete(channel);
  }

  async judgeAll(runner: LineRunner<AgentProcess>): Promise<void> {
    const usage = await usageBySession();
    for (const instance of runner.all) {
      const { channel } = instance;
      const used = usage.get(channel?.pid ?? 0);
      const warn = (why: string): void => runner.warn(instance, why);
      const problem = channel && used && this.#problemOf(instance, channel, used, warn);
      if (problem !== undefined) runner.fail(instance, problem);
    }
  }

  #problemOf(
    { started, running, state }: LineInstance<AgentProcess>,
    channel: AgentProcess,
    { residentBytes, cpuMs }: Usage,
    warn: (why: string) => void,
  ): string | undefined {
    const { memoryMbMax, partsMemoryMb, cpuMsMax } = this.#limits;
    const nowMs = performance.now();
    const mbMax = memoryMbMax + (state.hasParts ? partsMemoryMb : 0);
    const ofMemory = this.#memoryOverruns.get(channel)?.judge(residentBytes, mbMax * mb, running, nowMs);
    if (ofMemory === 'end') return `it needs more than the ${mbMax} MB of memory that an agent has`;
    if (ofMemory === 'ask') warn(memoryIsOver(mbMax, 'memory'));
    if (started && running === undefined) return undefined;
    const use = this.#cpuUse.get(channel) ?? { beforeMs: cpuMs, overrun: new Overrun('cpu') };
    this.#cpuUse.set(channel, use);
    const ofCpu = use.overrun.judge(cpuMs - use.beforeMs, cpuMsMax, running, nowMs);
    if (ofCpu === 'ask') warn(cpuIsOver(cpuMsMax));
    if (ofCpu !== 'end') return undefined;
    const during = running === undefined ? 'its start' : `task ${running}`;
    return `${during} took more than ${cpuMsMax} ms of processor time`;
  }
}

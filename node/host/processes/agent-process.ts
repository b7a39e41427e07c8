import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Confinement } from '../confinement/confinement.ts';
import { AgentOutput, type AgentOutputInit, ReadingRate } from '../runner/agent-output.ts';
import {
  killSession,
  localeOf,
  lowerPriority,
  openFilesMax,
  type ProcessTable,
  signalGroup,
} from '../runner/process-table.ts';
import type { Scratch } from '../runner/scratch.ts';

export interface AgentProcessInit extends AgentOutputInit {
  interpreter: string;
  file: string;
  confinement: Confinement;
  /** The type whose grants the process gets; undefined: those of every type. */
  type: string | undefined;
  /** Files that the process may read beside `file`. */
  readable?: readonly string[];
  /** Directories that the process may write beside its working directory. */
  writable?: readonly string[];
  /** Additional environment variables. */
  variables: Readonly<Record<string, string>> | undefined;
  /** Creates the process's working directory. */
  scratch: Scratch;
  /** The directory has too many files, and the process is ended unless it removes some. */
  warn(why: string): void;
  table: ProcessTable;
  /** Limit of the data segment (`ulimit -d`), MB. */
  dataMbMax: number;
  /** Limit of open files, if not the usual one. */
  filesMax?: number;
  /** Time from SIGTERM to SIGKILL. */
  graceMs: number;
}

/**
 * Part of util-linux: kills the agent when the node dies. If it is missing, an agent ends when its input closes, or at
 * the node's next start.
 */
const setpriv = '/usr/bin/setpriv';
const shell = '/bin/sh';
/** `ulimit -f` counts blocks of 512 bytes. */
const blocksPerMb = 2_048;
/** The last output of a process may arrive up to this long after its exit. */
const lastWordsMs = 100;

/**
 * An agent's process: the protocol uses its standard input and output, and its error stream is for people. The process
 * leads a session of its own and never outlives the node. Its children may, until the node's next start.
 */
export class AgentProcess {
  readonly #init: AgentProcessInit;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #directory: string;
  readonly #exited: Promise<void>;
  readonly #output: AgentOutput;

  /** Starts the process. Throws the system's error if it is out of processes or files. */
  constructor(init: AgentProcessInit) {
    this.#init = init;
    this.#output = new AgentOutput(init);
    this.#directory = init.scratch.make((mbMax) => {
      this.#output.break(`it has more than the ${mbMax} MB of files that an agent may have in its directory`);
    }, init.warn);
    this.#child = this.#spawn();
    const child = this.#child;
    this.#exited = new Promise((resolve) => {
      const gone = (reason: string): void => {
        resolve();
        this.#clear();
        const onBroken = (): void => this.#output.break(reason);
        child.once('close', onBroken);
        setTimeout(onBroken, lastWordsMs).unref();
      };
      child.once('error', (error) => gone(`its process cannot be started: ${error.message}`));
      child.once('exit', (code, signal) =>
        gone(signal === null ? `its process ended with code ${code}` : `its process was ended by ${signal}`),
      );
    });
    this.#listen();
    if (child.pid !== undefined) {
      this.#record(child.pid);
      lowerPriority(child.pid);
    }
  }

  /** Id of the process and of its session; undefined if the process could not be started. */
  get pid(): number | undefined {
    return this.#child.pid;
  }

  get unreadBytes(): number {
    return this.#child.stdin?.writableLength ?? 0;
  }

  send(line: string): void {
    if (!this.#output.over && this.#child.stdin.writable) this.#child.stdin.write(`${line}\n`);
  }

  /** Resolves when the process has read what was sent, or has ended. */
  async drained(): Promise<void> {
    const { stdin } = this.#child;
    if (!stdin?.writableNeedDrain) return;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        stdin.off('drain', done).off('close', done);
        resolve();
      };
      stdin.on('drain', done).on('close', done);
    });
  }

  /** Ends the process with SIGTERM first, or kills it at once. No events follow. Resolves when it has ended. */
  end(how: 'asked' | 'killed'): Promise<void> {
    this.#output.close();
    const { pid, stdin } = this.#child;
    stdin.destroy();
    if (pid === undefined || this.#child.exitCode !== null || this.#child.signalCode !== null) return this.#exited;
    if (how === 'killed') {
      killSession(pid);
      return this.#exited;
    }
    signalGroup(pid, 'SIGTERM');
    const timer = setTimeout(() => killSession(pid), this.#init.graceMs);
    return this.#exited.then(() => clearTimeout(timer));
  }

  #spawn(): ChildProcessWithoutNullStreams {
    const {
      interpreter,
      file,
      confinement,
      type,
      readable = [],
      writable = [],
      variables,
      scratch,
      dataMbMax,
      filesMax = openFilesMax,
    } = this.#init;
    const own = {
      PATH: '/usr/local/bin:/usr/bin:/bin',
      PWD: this.#directory,
      HOME: this.#directory,
      TMPDIR: this.#directory,
      ...localeOf(variables),
    };
    // Twice the directory's limit, so that a growing file meets that one first, with its warning and its reason.
    const blocks = 2 * scratch.mbMax * blocksPerMb;
    // The limits also apply to children: no core dumps, few open files, no huge files, and a maximum of data.
    const limits = `ulimit -c 0; ulimit -n ${filesMax}; ulimit -f ${blocks}; ulimit -d ${dataMbMax * 1024}; exec "$@"`;
    const withNode = existsSync(setpriv) ? [setpriv, '--pdeathsig', 'KILL', '--'] : [];
    // The node's own environment is not inherited.
    const confined = confinement.confine({ command: [interpreter, file], variables: { ...variables, ...own } }, type, {
      read: [file, ...readable],
      write: [this.#directory, ...writable],
    });
    return spawn(shell, ['-c', limits, 'agent', ...withNode, ...confined.command], {
      cwd: this.#directory,
      env: confined.variables,
      stdio: ['pipe', 'pipe', 'pipe'],
      detached: true,
    });
  }

  #record(pid: number): void {
    try {
      this.#init.table.add(pid);
    } catch (error) {
      void this.end('killed');
      throw error;
    }
  }

  #listen(): void {
    const { stdin, stdout, stderr } = this.#child;
    if (stdin === undefined) {
      this.#output.close();
      throw new Error('too many files are open');
    }
    // The process may end or close its input during a write. Its end is reported by `exit`.
    stdin.on('error', () => {});
    stdout.on('error', () => {});
    stderr.on('error', () => {});
    stdout.on('data', (chunk: Buffer) => this.#output.take(chunk));
    const rate = new ReadingRate(stderr);
    stderr.on('data', (chunk: Buffer) => {
      this.#output.takeErrors(chunk);
      rate.count(chunk.byteLength);
    });
    this.#child.once('exit', () => rate.renew());
    stderr.once('end', () => this.#output.endErrors());
  }

  /** Kills the rest of the session after its leader has ended. */
  #clear(): void {
    const { pid } = this.#child;
    if (pid !== undefined) {
      killSession(pid);
      this.#init.table.remove(pid);
    }
    this.#init.scratch.remove(this.#directory);
  }
}

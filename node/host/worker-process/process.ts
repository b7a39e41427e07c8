import { type ChildProcess, spawn } from 'node:child_process';
import { constants, copyFileSync, existsSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Duplex } from 'node:stream';
import { fileURLToPath } from 'node:url';
import type { Confinement } from '../confinement/confinement.ts';
import type { ProcessTable } from '../runner/process-table.ts';
import { lowerPriority } from '../runner/process-table.ts';
import type { Scratch } from '../runner/scratch.ts';
import { LastWords } from '../threads/last-words.ts';
import { type ChannelMessage, WorkerProcessChannel } from './channel.ts';
import { checkedFromAgents, type FromWorkerProcess, type ToWorkerProcess } from './message.ts';

/** How a worker process ended. */
export interface WorkerProcessEnd {
  reason: string;
  /** The thread that ran out of memory, if the process could still report it. */
  thread: number | undefined;
  /** The last lines that the process printed. */
  lines: string[];
}

export interface WorkerProcessInit {
  /** The program to run: `program.ts` or its build. */
  program: URL;
  confinement: Confinement;
  /** The type whose grants the process gets; undefined: those of every type. */
  type: string | undefined;
  /** Provides the working directory of the process and that for its code, which are removed when the process ends. */
  scratch: Scratch;
  /** Environment of the node. Only the variables that name certificates are passed on. */
  environment: Readonly<Record<string, string | undefined>>;
  /**
   * Time zone and locale of the agents. All threads of a process share them, so they are set before the process starts.
   */
  locale: Readonly<Record<string, string>>;
  /** Records the process while it runs, so that the node's next start can end what agents left running. */
  table?: ProcessTable | undefined;
  pingIntervalMs: number;
  /** Consecutive pings that the process may leave unanswered. */
  pingsMax: number;
  /** Bytes that the process may leave unread. */
  unreadBytesMax: number;
  onMessage(message: FromWorkerProcess, bytes: Uint8Array[]): void;
  /** Receives each line that was printed past the streams of the threads. */
  log(line: string): void;
  /** Called once, after all other callbacks. */
  onEnd(end: WorkerProcessEnd): void;
}

/** None of these variables holds a secret. */
const passedOn = ['NODE_EXTRA_CA_CERTS', 'SSL_CERT_FILE', 'SSL_CERT_DIR'];
/**
 * Size of libuv's thread pool, which all agents share for files, host names and cryptography. With Node's default of
 * four, a few slow operations hold up all others.
 */
const poolThreads = '16';
/** Options with which a process whose heap is full reports the thread that filled it, and ends. */
const options = ['--report-on-fatalerror', '--report-filename=stderr', '--report-compact', '--report-exclude-network'];
const shell = '/bin/sh';
/**
 * Kills the process when the node dies. Part of util-linux; where it is missing, the process ends when its stream
 * closes.
 */
const setpriv = '/usr/bin/setpriv';
const mb = 1024 * 1024;
/** Share of the limit of unread bytes from which the channel is backed up. */
const backedUpShare = 1 / 32;
/** Time limit from the start of the process to its first answer. */
const bootMsMax = 15_000;
/** Time after the exit of the process in which its last output is still read. */
const lastWordsMs = 500;

/** The system's out-of-memory killer takes this process before the node. A confined process cannot ask for that. */
function makeFirstToGo(pid: number): void {
  try {
    writeFileSync(`/proc/${pid}/oom_score_adj`, '1000');
  } catch {
    // This system has no such setting.
  }
}

/**
 * The node's side of a process in which `worker` agents run. The process never outlives the node. Programs that
 * agents started may run on until the node's next start.
 */
export class WorkerProcess {
  /** Where the process keeps its agents' modules. */
  readonly codeDirectory: string;
  readonly #init: WorkerProcessInit;
  readonly #child: ChildProcess;
  readonly #directory: string;
  readonly #channel: WorkerProcessChannel;
  readonly #exited: Promise<void>;
  readonly #pings: NodeJS.Timeout;
  readonly #words: LastWords;
  #unansweredPings = 0;
  /** Why the node ended the process. */
  #reason: string | undefined;
  #isOver = false;
  #hasAnswered = false;

  /** Throws the system's error when there are no more processes or files. */
  constructor(init: WorkerProcessInit) {
    this.#init = init;
    const tooMuch = (mbMax: number): void =>
      this.end(`its agents have more than ${mbMax} MB of files in the directory that they share`);
    this.#directory = init.scratch.make(tooMuch, (why) => this.send({ type: 'warn', why }));
    this.codeDirectory = init.scratch.make(tooMuch);
    try {
      this.#child = this.#spawn();
    } catch (error) {
      this.#clear();
      throw error;
    }
    const child = this.#child;
    if (child.pid !== undefined) {
      lowerPriority(child.pid);
      makeFirstToGo(child.pid);
    }
    this.#record();
    this.#exited = new Promise((resolve) => {
      child.once('error', (error) => {
        resolve();
        this.#clear();
        this.#end(`it cannot be started: ${error.message}`);
      });
      child.once('exit', (code, signal) => {
        resolve();
        this.#killGroup();
        this.#words.hurry();
        if (child.pid !== undefined) init.table?.remove(child.pid);
        this.#clear();
        const how = signal === null ? `it ended with code ${code}` : `it was ended by ${signal}`;
        const end = (): void => this.#end(how);
        child.once('close', end);
        // The last messages of the process are read first, even if the node itself was blocked for that long.
        setTimeout(() => setImmediate(end), lastWordsMs).unref();
      });
    });
    const printed = [child.stdout, child.stderr].flatMap((stream) => stream ?? []);
    this.#words = new LastWords(printed, (line) => init.log(line));
    if (printed.length === 0) throw new Error('too many files are open');
    const stream = child.stdio[3] as Duplex;
    this.#channel = new WorkerProcessChannel({
      stream,
      later: queueMicrotask,
      onMessage: (received) => this.#onMessage(received),
      onBroken: (error) => this.end(`it sent an unreadable message (${error.message})`),
    });
    stream.on('data', (chunk: Buffer) => this.#channel.take(chunk));
    this.#pings = setInterval(() => this.#ping(), init.pingIntervalMs);
    this.#pings.unref();
  }

  /** The variables by which programs find the only directory that they can write. */
  get home(): Record<string, string> {
    return { HOME: this.#directory, TMPDIR: this.#directory };
  }

  /** Whether the process has sent any message yet. */
  get hasAnswered(): boolean {
    return this.#hasAnswered;
  }

  /** Whether so much is unread that messages which can wait should do so. The limit is still far away then. */
  get isBackedUp(): boolean {
    return this.#channel.unreadBytes > backedUpShare * this.#init.unreadBytesMax;
  }

  send(message: ToWorkerProcess, ...bytes: Uint8Array[]): void {
    if (this.#isOver) return;
    this.#channel.send(message, ...bytes);
    const { unreadBytesMax } = this.#init;
    if (this.#channel.unreadBytes > unreadBytesMax) {
      this.end(`it left more than ${Math.round(unreadBytesMax / mb)} MB of its input unread`);
    }
  }

  /** Returns the path of a copy of a file of code, which the process can read. Throws the file system's error. */
  copyIn(file: string): string {
    const copy = join(this.codeDirectory, basename(file));
    try {
      // Agents can write there, and an exclusive copy follows no link that they have put in its place.
      copyFileSync(file, copy, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
    return copy;
  }

  /** Calls back when all earlier messages are written or can no longer be written. */
  whenTaken(taken: () => void): void {
    this.#channel.whenTaken(taken);
  }

  /** Kills the process. `onEnd` gets the reason. */
  end(reason: string): void {
    this.#reason ??= reason;
    this.#kill();
  }

  /** Kills the process without a call of `onEnd`. Resolves when the process has ended. */
  close(): Promise<void> {
    this.#isOver = true;
    clearInterval(this.#pings);
    this.#kill();
    return this.#exited;
  }

  #spawn(): ChildProcess {
    const { program, confinement, type, environment, locale } = this.#init;
    const certificates = passedOn.flatMap((name) => (environment[name] ? [[name, environment[name]]] : []));
    const confined = confinement.confine(
      {
        command: [process.execPath, ...options, fileURLToPath(program)],
        variables: { ...Object.fromEntries(certificates), ...locale, ...this.home, UV_THREADPOOL_SIZE: poolThreads },
        inherited: [3],
      },
      type,
      { read: [fileURLToPath(program)], write: [this.#directory, this.codeDirectory] },
    );
    const withNode = existsSync(setpriv) ? [setpriv, '--pdeathsig', 'KILL', '--'] : [];
    const line = [...withNode, ...confined.command];
    // Without `ulimit -c 0`, each crash on a full heap would leave a core dump of the heap's size.
    const [command = '', ...args] = existsSync(shell)
      ? [shell, '-c', 'ulimit -c 0; exec "$@"', 'agents', ...line]
      : line;
    // The process gets its own session, so that signals from the node's terminal do not reach it.
    return spawn(command, args, {
      cwd: this.#directory,
      env: confined.variables,
      stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
      detached: true,
    });
  }

  /** Removes the directories of the process. */
  #clear(): void {
    for (const directory of [this.#directory, this.codeDirectory]) this.#init.scratch.remove(directory);
  }

  #record(): void {
    try {
      if (this.#child.pid !== undefined) this.#init.table?.add(this.#child.pid);
    } catch {
      // The process also runs without a record; only what it leaves behind is not found then.
    }
  }

  #onMessage(received: ChannelMessage): void {
    if (this.#isOver || this.#reason !== undefined) return;
    const message = checkedFromAgents(received);
    if (message === undefined) return this.end('it sent an unexpected message');
    this.#hasAnswered = true;
    // Any message counts, since a pong may wait behind many large results.
    this.#unansweredPings = 0;
    this.#init.onMessage(message, received.bytes);
  }

  /** Counts unanswered pings instead of measuring time, so that a pause of the whole machine is no time-out. */
  #ping(): void {
    const { pingsMax, pingIntervalMs } = this.#init;
    const unansweredMax = this.#hasAnswered ? pingsMax : Math.max(pingsMax, Math.ceil(bootMsMax / pingIntervalMs));
    if (this.#unansweredPings >= unansweredMax)
      return this.end(`it did not answer for ${unansweredMax * pingIntervalMs} ms`);
    this.#unansweredPings += 1;
    this.send({ type: 'ping' });
  }

  #end(how: string): void {
    clearInterval(this.#pings);
    if (this.#isOver) return;
    this.#isOver = true;
    const { lines, fatal, thread } = this.#words.end();
    const reason = this.#reason ?? (fatal === undefined ? how : `${how}: ${fatal}`);
    this.#init.onEnd({ reason, thread, lines });
  }

  #kill(): void {
    this.#killGroup();
    this.#child.kill('SIGKILL');
  }

  /** Kills the programs that agents started as well. */
  #killGroup(): void {
    const { pid } = this.#child;
    try {
      if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    } catch {
      // The process group has ended already.
    }
  }
}

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import { directoryId } from './directory-id.ts';

/** Resources that all processes of one session use together. */
export interface Usage {
  residentBytes: number;
  cpuMs: number;
}

interface Stat {
  /** A letter of proc(5), such as `T` for a paused process and `Z` for one that has ended and is not reaped yet. */
  state: string;
  parent: number;
  session: number;
  cpuTicks: number;
  started: string;
  residentPages: number;
}

/**
 * Linux has these values on every machine that Node runs on, except that some 64-bit ARM machines have larger pages.
 * Memory limits are less strict there.
 */
const msPerTick = 10;
const pageBytes = 4_096;
const pidPattern = /^[1-9][0-9]*$/;
/**
 * Limit of open files for an agent's process and the programs that it starts. Hardly any other program has such a low
 * limit, so these processes are also recognized by it.
 */
export const openFilesMax = 256;

function parseStat(text: string): Stat {
  // The second field is the program's name in parentheses and may hold spaces and parentheses itself.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const number = (at: number): number => Number(fields[at]);
  // Fields 3, 4, 6, 14 to 17, 22 and 24 of proc(5). The processor time includes that of children that have ended.
  const cpuTicks = number(11) + number(12) + number(13) + number(14);
  return {
    state: fields[0] ?? '',
    parent: number(1),
    session: number(3),
    cpuTicks,
    started: fields[19] ?? '',
    residentPages: number(21),
  };
}

/** Resources that each session of the machine uses, by session id; empty where there is no /proc. */
export async function usageBySession(): Promise<Map<number, Usage>> {
  const usage = new Map<number, Usage>();
  const pids = (await readdir('/proc').catch(() => [])).filter((name) => pidPattern.test(name));
  const stats = await Promise.all(pids.map((pid) => readFile(`/proc/${pid}/stat`, 'utf8').catch(() => undefined)));
  for (const text of stats) {
    if (text === undefined) continue;
    const { session, cpuTicks, residentPages } = parseStat(text);
    const { residentBytes = 0, cpuMs = 0 } = usage.get(session) ?? {};
    usage.set(session, {
      residentBytes: residentBytes + residentPages * pageBytes,
      cpuMs: cpuMs + cpuTicks * msPerTick,
    });
  }
  return usage;
}

function statOf(pid: number): Stat | undefined {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return undefined;
  }
}

/** Sends a signal to the process group of a session leader. Does nothing if the group has ended. */
export function signalGroup(leader: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-leader, signal);
  } catch {
    // The whole group has ended.
  }
}

/** Pids of all processes of the machine; empty where there is no /proc. */
function pidsNow(): number[] {
  try {
    return readdirSync('/proc')
      .filter((name) => pidPattern.test(name))
      .map(Number);
  } catch {
    return [];
  }
}

/** Pids of a session, including processes that have left its first process group. */
const membersOf = (leader: number): number[] => pidsNow().filter((pid) => statOf(pid)?.session === leader);

function killAll(pids: readonly number[]): void {
  for (const pid of pids) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // The process has ended in the meantime.
    }
  }
}

/** Kills every process of a session. */
export function killSession(leader: number): void {
  signalGroup(leader, 'SIGKILL');
  killAll(membersOf(leader));
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

/**
 * Pids of the running programs that a thread of this process has started, by the thread's name; empty where Linux does
 * not list them.
 */
export function programsOf(thread: string): number[] {
  if (!existsSync('/proc/self/task')) return [];
  const threads = readdirSync('/proc/self/task').map((id) => `/proc/self/task/${id}`);
  const own = threads.find((path) => textOf(`${path}/comm`) === thread);
  return own === undefined ? [] : textOf(`${own}/children`).split(' ').filter(Boolean).map(Number);
}

/**
 * Kills programs that this process started, and all programs that these started. A pid that belongs to another process
 * by now is ignored. Has an effect on Linux only.
 */
export function killPrograms(pids: readonly number[]): void {
  if (pids.length === 0) return;
  const children = new Map<number, number[]>();
  for (const pid of pidsNow()) {
    const parent = statOf(pid)?.parent ?? 0;
    children.set(parent, [...(children.get(parent) ?? []), pid]);
  }
  const own = children.get(process.pid) ?? [];
  const doomed = pids.filter((pid) => own.includes(pid));
  for (const pid of doomed) doomed.push(...(children.get(pid) ?? []));
  killAll(doomed);
}

/**
 * The hard limit of open files of a process; undefined if there is none, or no such process. Children inherit it, and only
 * root can raise it again.
 */
export function filesMaxOf(pid: number): number | undefined {
  const [, most] = /^Max open files +\S+ +(\d+)/m.exec(textOf(`/proc/${pid}/limits`)) ?? [];
  return most === undefined ? undefined : Number(most);
}

/** Whether a process has the limit of open files that agents have. */
const isLimited = (pid: number): boolean => (filesMaxOf(pid) ?? Infinity) <= openFilesMax;

/**
 * Whether the system's out-of-memory killer takes a process first, as it does the process of the threads. Children
 * inherit this setting.
 */
export function isFirstToGo(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8').trim() === '1000';
  } catch {
    return false;
  }
}

/**
 * Whether an agent's process has ended while programs that it started still run in its session. Linux does not reuse
 * the pid of a session leader while its session has processes, so one process with the mark of agents identifies the
 * session. If the whole session had ended, and the pid is now that of another session without a leader, no process
 * there has the mark, except programs of another node's agent, which are orphaned as well. A session in which every
 * process has removed its mark is not found.
 */
const isOrphaned = (leader: number, isMarked: (pid: number) => boolean): boolean =>
  statOf(leader) === undefined && membersOf(leader).some(isMarked);

/**
 * Identifies a process by the boot and its start time in it, because pids are reused. Returns undefined if there is no
 * such process, or no /proc.
 */
export function identityOf(pid: number): string | undefined {
  const stat = statOf(pid);
  if (stat === undefined) return undefined;
  try {
    return `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()} ${stat.started}`;
  } catch {
    return undefined;
  }
}

/** Whether exactly this process has not ended. A paused process counts as running. */
export const isRunning = (pid: number, identity: string): boolean =>
  identityOf(pid) === identity && !['Z', 'X'].includes(statOf(pid)?.state ?? 'X');

/**
 * Whether a process of a session has its working directory two levels below the parent of a list of processes, as
 * agents have: `processes/scratch/agent-…` beside the list `processes/running`.
 */
function worksBeside(leader: number, list: string): boolean {
  const parent = directoryId(join(list, '..'));
  return membersOf(leader).some((pid) => {
    try {
      return directoryId(`/proc/${pid}/cwd/../..`) === parent;
    } catch {
      return false;
    }
  });
}

/**
 * Records the processes that this node started, one file each, so that the next start of the node can end what a killed
 * node left behind. The content of a file says which process had the pid, and which directory the list is in: a copy of
 * the list names processes of a node that may run. The store's lock makes sure that no other node uses this directory.
 */
export class ProcessTable {
  readonly #directory: string;
  readonly #id: string;

  /**
   * Creates the directory and ends what an earlier start left running. `isMarked`: whether a process has the mark that
   * these processes pass on to their children. Throws the file system's error.
   */
  constructor(directory: string, isMarked = isLimited) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    this.#id = directoryId(directory);
    for (const name of readdirSync(directory)) {
      if (!pidPattern.test(name)) continue;
      const pid = Number(name);
      if (this.#isLeft(pid, isMarked)) killSession(pid);
      this.remove(pid);
    }
  }

  #isLeft(pid: number, isMarked: (pid: number) => boolean): boolean {
    const [boot, started, id] = readFileSync(join(this.#directory, String(pid)), 'utf8').split(' ');
    const identity = identityOf(pid);
    const isThere = identity === undefined ? isOrphaned(pid, isMarked) : identity === `${boot} ${started}`;
    // Lists of earlier versions do not name their directory.
    return isThere && (id === undefined ? worksBeside(pid, this.#directory) : id === this.#id);
  }

  /** Throws the file system's error. */
  add(pid: number): void {
    const identity = identityOf(pid);
    if (identity === undefined) return;
    writeFileSync(join(this.#directory, String(pid)), `${identity} ${this.#id}`, { mode: 0o600 });
  }

  remove(pid: number): void {
    rmSync(join(this.#directory, String(pid)), { force: true });
  }
}

/**
 * Added to the node's own niceness. It lowers the weight of a process to a third of the node's, in a machine or container
 * whose processors are busy.
 */
const nicenessMore = 5;
const nicenessMax = 19;

/** Linux lets ordinary users change the niceness of one session in 100 ms, on the whole machine. */
const sessionPauseMs = 100;
const sessionTriesMax = 100;

/**
 * Gives the node precedence over a process that runs agents. A node that gets too little processor time misses its
 * heartbeats: the cluster elects another leader, or declares the node dead. The process must lead its own session.
 */
export function lowerPriority(pid: number): void {
  try {
    setPriority(pid, Math.min(nicenessMax, getPriority() + nicenessMore));
  } catch {
    // The process has already ended, which `exit` reports.
  }
  lowerSession(pid, sessionTriesMax);
}

/**
 * Sets the niceness of a process's session. Outside containers, Linux usually shares the processors among sessions
 * first, and then the niceness of a process counts only within its session (sched(7), autogroup).
 */
function lowerSession(pid: number, triesMax: number): void {
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(nicenessMore));
  } catch (error) {
    const isTooSoon = (error as NodeJS.ErrnoException).code === 'EAGAIN';
    if (isTooSoon && triesMax > 1) setTimeout(() => lowerSession(pid, triesMax - 1), sessionPauseMs).unref();
  }
}

type Variables = Readonly<Record<string, string>>;

/** The same on every node, so that an agent writes times and numbers as before when it has migrated. */
const everywhere = { TZ: 'UTC', LANG: 'C.UTF-8' };
const localeVariable = /^(?:TZ|LANG|LANGUAGE|LC_[A-Z]+)$/;

/**
 * Time zone and locale of the agents of a node, as environment variables. Those of the machine are ignored; those that
 * the node's operator sets for agents count.
 */
export function localeOf(variables: Variables = {}): Record<string, string> {
  const given = Object.entries(variables).filter(([name, value]) => localeVariable.test(name) && value !== '');
  return { ...everywhere, ...Object.fromEntries(given) };
}

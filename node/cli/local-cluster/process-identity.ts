import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';

/**
 * Identifies a process by its pid and its start time, because pids are reused. `started` is in clock ticks since boot
 * on Linux (field 22 of /proc/<pid>/stat), and a date elsewhere; only equality matters.
 */
export interface ProcessIdentity {
  pid: number;
  started: string;
  command: string;
}

/** How often a process without a command line is read again, and the pause in between, ms. */
const readsMax = 100;
const readPauseMs = 10;

export type ProcessState = 'running' | 'paused';

/**
 * Returns the process that has this pid now; `undefined` if there is none, or if it has ended and waits to be reaped.
 * `proc`: where Linux describes its processes.
 */
export async function lookAtProcess(
  pid: number,
  proc = '/proc',
): Promise<(ProcessIdentity & { state: ProcessState }) | undefined> {
  try {
    return process.platform === 'linux' ? await readProc(`${proc}/${pid}`, pid) : await askPs(pid);
  } catch {
    return undefined;
  }
}

async function readProc(directory: string, pid: number, reads = 1) {
  const [stat, commandLine] = await Promise.all([
    readFile(`${directory}/stat`, 'utf8'),
    readFile(`${directory}/cmdline`, 'utf8'),
  ]);
  // The second field is the program's name in parentheses, which may contain spaces and parentheses itself.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state = 'Z'] = fields;
  const started = fields[19];
  if (state === 'X' || started === undefined) return undefined;
  // The main thread of a killed process is a zombie while other threads still finish a write. Until the last one has
  // ended, the process keeps its ports and the lock on its store.
  if (state === 'Z') return Number(fields[17]) > 1 ? { pid, started, command: '', state: stateOf(state) } : undefined;
  // The command line of a new process is empty for a moment. Recorded like that, the process would not be found again.
  if (commandLine === '' && reads < readsMax) {
    await delay(readPauseMs);
    return readProc(directory, pid, reads + 1);
  }
  return { pid, started, command: commandLine.replaceAll('\0', ' ').trim(), state: stateOf(state) };
}

async function askPs(pid: number) {
  const { stdout } = await promisify(execFile)('ps', ['-o', 'state=,lstart=,command=', '-p', String(pid)]);
  const match = /^(\S+)\s+(\S+\s+\S+\s+\d+\s+[\d:]+\s+\d+)\s+(.*)$/.exec(stdout.trim());
  if (match === null || match[1]?.startsWith('Z')) return undefined;
  return { pid, started: match[2] as string, command: match[3] as string, state: stateOf(match[1] as string) };
}

function stateOf(letter: string): ProcessState {
  return letter.startsWith('T') ? 'paused' : 'running';
}

/** Returns the state of exactly this process; `undefined` when it has ended. */
export async function stateOfProcess(identity: ProcessIdentity): Promise<ProcessState | undefined> {
  const now = await lookAtProcess(identity.pid);
  // A process that is ending has no command line any more.
  const same = now !== undefined && now.started === identity.started && [identity.command, ''].includes(now.command);
  return same ? now.state : undefined;
}

/** Sends the signal if exactly this process still runs; returns whether the signal was sent. */
export async function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): Promise<boolean> {
  if ((await stateOfProcess(identity)) === undefined) return false;
  try {
    return process.kill(identity.pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw error;
  }
}

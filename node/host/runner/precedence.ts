import { writeFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';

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

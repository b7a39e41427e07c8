import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Logger } from 'pino';
import { processSettings } from '../config/settings.ts';

/** Exit codes whose cause only an operator can correct. The unit for systemd lists the same. */
export const lastingExitCodes: readonly number[] = [64, 65, 67, 73, 77, 78];
/** Number of other failures within `windowMs` after which a node is held. */
export const failuresMax = 5;
/** Time within which failures count together. */
export const windowMs = 10 * 60_000;
const exitCodeFull = 74;
const exitCodeDirectory = 78;
const noteName = 'failures';

/** A run that ended with an exit code other than 0. */
interface Failure {
  code: number;
  atMs: number;
}

/** Why a node does not start. */
export interface Hold {
  code: number;
  reason: string;
}

/** The latest failures of a node, in its data directory. A note that cannot be read counts as empty. */
export class FailureNote {
  readonly #file: string;

  constructor(directory: string) {
    this.#file = join(directory, noteName);
  }

  /**
   * Returns why this start has to be held, if it has to. A hold clears the note: the start after it is an operator's,
   * or follows a reboot, and tries again.
   */
  takeHold(nowMs: number): Hold | undefined {
    const failures = this.#read(nowMs);
    const hold = holdAfter(failures);
    try {
      this.#write(hold === undefined ? failures : []);
    } catch (error) {
      // The node would fail on this disk as well, and could not count its failures.
      const { code, message } = error as NodeJS.ErrnoException;
      const reason = `its data directory cannot be written (${message})`;
      return { code: code === 'ENOSPC' || code === 'EDQUOT' ? exitCodeFull : exitCodeDirectory, reason };
    }
    return hold;
  }

  add(code: number, nowMs: number): void {
    try {
      this.#write([...this.#read(nowMs), { code, atMs: nowMs }].slice(-failuresMax));
    } catch {
      // The next start finds that it cannot write.
    }
  }

  #read(nowMs: number): Failure[] {
    try {
      const { failures } = JSON.parse(readFileSync(this.#file, 'utf8')) as { failures: Failure[] };
      return failures.filter(({ code, atMs }) => Number.isInteger(code) && Math.abs(nowMs - atMs) < windowMs);
    } catch {
      return [];
    }
  }

  #write(failures: readonly Failure[]): void {
    mkdirSync(dirname(this.#file), { recursive: true, mode: 0o700 });
    writeFileSync(`${this.#file}.new`, `${JSON.stringify({ version: 1, failures })}\n`, { mode: 0o600 });
    renameSync(`${this.#file}.new`, this.#file);
  }
}

function holdAfter(failures: readonly Failure[]): Hold | undefined {
  const { code } = failures.at(-1) ?? {};
  if (code === undefined) return undefined;
  if (lastingExitCodes.includes(code)) return { code, reason: 'another start would end in the same way' };
  if (failures.length < failuresMax) return undefined;
  return { code, reason: `it has failed ${failuresMax} times in ${windowMs / 60_000} minutes` };
}

/**
 * Ends a crash loop under a container engine. The only restart policies that survive a reboot also restart a node after
 * every exit code, for ever. With CONCLAVE_ON_FAILURE=hold, the start that follows such a failure opens nothing and waits
 * for a signal; the promise then never resolves. Throws `EnvironmentError`.
 *
 * Waiting in the failed process would leave its sockets and agents alive, and a supervisor would cost a second process
 * in each container. systemd and Kubernetes need no hold.
 */
export async function holdAfterFailure(variables: NodeJS.ProcessEnv, log: Logger): Promise<void> {
  const directory = variables[processSettings.dataDirectory.variable];
  if (!directory || processSettings.onFailure.read(variables) === 'exit') return;
  const note = new FailureNote(directory);
  const hold = note.takeHold(Date.now());
  if (hold === undefined) {
    process.on('exit', (code) => code !== 0 && note.add(code, Date.now()));
    return;
  }
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => process.exit(hold.code));
  log.error(
    { held: hold.code },
    `this node stays down with exit code ${hold.code}: ${hold.reason}. Correct the cause, then restart its container`,
  );
  // Handlers of signals do not keep a process alive.
  await new Promise(() => setInterval(() => {}, 2 ** 30));
}

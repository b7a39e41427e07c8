import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const lastWordsMax = 500;

/** Whether a program can be started by its name. */
export const isOnPath = (program: string): boolean =>
  (process.env['PATH'] ?? '').split(delimiter).some((directory) => existsSync(join(directory, program)));

/** The processes of a peer system. A peer that is installed and does not run must fail its figure, not drop out of it. */
export class PeerProcesses {
  #failure: string | undefined;

  start(program: string, args: readonly string[]): ChildProcess {
    const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (part: Buffer) => (output = `${output}${part}`.slice(-lastWordsMax)));
    child.on('error', ({ message }) => (this.#failure ??= `${program} does not start: ${message}`));
    child.on('close', (code, signal) => {
      if (!child.killed) this.#failure ??= `${program} has ended with ${signal ?? code}: ${output.trim()}`;
    });
    return child;
  }

  /** Throws if a process has ended without a signal from the benchmark. */
  throwIfFailed(): void {
    if (this.#failure !== undefined) throw new Error(this.#failure);
  }
}

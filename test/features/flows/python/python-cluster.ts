import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { packPythonFlows, readFlowSpecs } from '../../../../node/features/flows/cli/flow-package.ts';
import { ProcessExecutor } from '../../../../node/features/flows/host/process-executor.ts';
import type { FlowSpec } from '../../../../node/features/flows/model/manifest.ts';
import type { RunAddress, RunDetail } from '../../../../node/features/flows/model/views.ts';
import { type FlowOptions, flow } from '../../../../sdk/flow/flow.ts';
import { SmallCluster } from '../small-cluster.ts';

const patienceMs = 30_000;

export const sdk = join(import.meta.dirname, '../../../../sdk/python');
const executorProgram = join(import.meta.dirname, '../../../../dist/executor.py');

/** The program behind `python3`, which may be a slow shim; undefined if there is none. */
export const python = ((): string | undefined => {
  try {
    return execFileSync('python3', ['-c', 'import sys; print(sys.executable)'], { encoding: 'utf8' }).trim();
  } catch {
    return undefined;
  }
})();

/** The variables with which Python finds the package, and leaves no files in it. */
export const withPackage = { PATH: process.env['PATH'], PYTHONPATH: sdk, PYTHONDONTWRITEBYTECODE: '1' };

export const specsOf = async (folder: string): Promise<FlowSpec[]> =>
  readFlowSpecs({ folder, entry: 'agent.py', runtime: 'python3' }, await packPythonFlows(folder));

/** Flow agents whose executors are real processes of Python. The clock cannot know when those rest, so it never jumps. */
export class PythonCluster extends SmallCluster {
  readonly processes = new Set<ChildProcessWithoutNullStreams>();
  /** The input of a closed executor ends after this. A node waits a fixed time there, which a test cannot rely on. */
  grace: Promise<void> = Promise.resolve();
  readonly #timers = new Set<{ atMs: number; run: () => void }>();

  /** Deploys the folder as the type `python`, and returns its flows. `directory` takes the packed code. */
  async deployFolder(folder: string, directory: string, variables: Record<string, string>): Promise<FlowSpec[]> {
    return this.deployCode(await packPythonFlows(folder), directory, variables);
  }

  async deployCode(code: string, directory: string, variables: Record<string, string>): Promise<FlowSpec[]> {
    const file = join(directory, 'flows.py');
    await writeFile(file, code);
    const specs = await readFlowSpecs({ folder: directory, entry: 'agent.py', runtime: 'python3' }, code);
    const print = (line: string): void => void this.printed.push(line);
    this.openExecutor = (_code, events) =>
      new ProcessExecutor({
        prepare: async () => ({ file, variables }),
        start: ({ line, broken }) => {
          const child = spawn(python as string, [executorProgram], { env: { PATH: withPackage.PATH } });
          this.processes.add(child);
          createInterface(child.stdout).on('line', line);
          createInterface(child.stderr).on('line', print);
          child.stdin.on('error', () => {});
          child.on('close', () => this.processes.delete(child) && broken('it has ended'));
          const end = (): void => void this.grace.then(() => child.stdin.end());
          return { file, send: (lines) => child.stdin.write(`${lines}\n`), end };
        },
        blobs: undefined as never,
        events,
        print,
      });
    const standIns = specs.map(({ name, keepMs: keep, ...options }) =>
      flow(name, () => {}, { ...options, keep } as FlowOptions),
    );
    this.runtime = 'python3';
    this.deploy('python', standIns);
    return specs;
  }

  override later(afterMs: number, run: () => void): () => void {
    const timer = { atMs: this.nowMs + afterMs, run };
    this.#timers.add(timer);
    return () => void this.#timers.delete(timer);
  }

  override async until(isDone: () => unknown): Promise<void> {
    for (const endMs = performance.now() + patienceMs; !isDone(); this.nowMs += 50) {
      if (performance.now() > endMs) throw new Error(`nothing more happens: ${this.printed.join('\n')}`);
      await delay(2);
      for (const { undurable } of this.agents.values()) for (const keep of undurable.splice(0)) keep();
      for (const timer of [...this.#timers]) if (timer.atMs <= this.nowMs && this.#timers.delete(timer)) timer.run();
    }
  }

  /** Resolves when the run has this many operations and only waits, and its function has been put away. */
  async suspended(run: RunAddress, operations: number): Promise<void> {
    await this.#reaches(run, ({ status, steps }) => status === 'waiting' && steps.length === operations);
    await this.pass(1_500);
  }

  override async end(run: RunAddress): Promise<unknown> {
    await this.#reaches(run, ({ endedMs }) => endedMs !== undefined);
    return super.end(run);
  }

  async #reaches(run: RunAddress, isThere: (detail: RunDetail) => boolean): Promise<void> {
    for (const endMs = performance.now() + patienceMs; ;) {
      const detail = await this.detail(run);
      if (isThere(detail)) return;
      if (detail.endedMs !== undefined || performance.now() > endMs) throw new Error(JSON.stringify(detail));
    }
  }
}

import { globSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type ExecutorProcess, ExecutorProcesses } from '../../../../node/features/flows/host/executor-processes.ts';
import { createConfinement } from '../../../host/agents-kit.ts';

/** A flow whose description is the pid of its executor. */
const code = `const main = { name: 'pid', body() {}, options: { description: String(process.pid) } };
globalThis[Symbol.for('conclave.flows')].push(main);
export default main;`;

let directory: string;
let processes: ExecutorProcesses;
let executors: ExecutorProcess[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'conclave-executor-'));
  writeFileSync(join(directory, 'flow.mjs'), code);
  executors = [];
  processes = new ExecutorProcesses({
    directory,
    executorPrograms: { node: join(import.meta.dirname, '../../../../dist/executor.mjs'), python3: '' },
    interpreters: new Map(),
    confinement: createConfinement({ grants: [{ type: 'granted', path: import.meta.dirname, isWritable: false }] }),
    variables: { NODE_DEBUG_NATIVE: 'COMPILE_CACHE' },
    warn() {},
  });
});

afterEach(async () => {
  for (const executor of executors) executor.end();
  await vi.waitUntil(() => readdirSync(join(directory, 'scratch')).length === 0, 60_000);
  rmSync(directory, { recursive: true, force: true });
});

async function load(type: string): Promise<{ executor: ExecutorProcess; pid: string; printed: string[] }> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const printed: string[] = [];
  const events = {
    line: (line: string) => line.includes('pong') || resolve(line),
    printed: (line: string) => void printed.push(line),
    broken: reject,
  };
  const executor = processes.start({ type, runtime: 'node', file: join(directory, 'flow.mjs') }, events);
  executors.push(executor);
  executor.send(JSON.stringify({ type: 'load', protocol: 1, file: executor.file, variables: {} }));
  return { executor, pid: JSON.parse(await promise).flows[0].description, printed };
}

test.runIf(process.platform === 'linux')(
  'a type starts no process if there is a spare one, unless it has grants',
  async () => {
    processes.keepSpare(true);
    const [spare] = readdirSync(join(directory, 'running'));
    expect((await load('granted')).pid).not.toBe(spare);
    expect((await load('plain')).pid).toBe(spare);
  },
);

test("the next executor of a type uses the code that the last one compiled, and another type's does not", async () => {
  const first = await load('a');
  const compiled = () => globSync('compiled/*/*', { cwd: dirname(first.executor.file) });
  await expect.poll(compiled).toEqual([expect.stringMatching(/\/[0-9a-f]+$/)]);
  first.executor.end();
  const [other, next] = [await load('b'), await load('a')];
  await expect.poll(() => next.printed.join('\n')).toMatch(/flow\.mjs was accepted/);
  expect(other.printed.join('\n')).not.toMatch(/was accepted/);
});

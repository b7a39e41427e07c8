import { execFile, execFileSync } from 'node:child_process';
import { chmod, mkdir, mkdtemp, readdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createProcesses } from '../agents-kit.ts';
import { processCounter } from '../process-agents.ts';
import { RunnerStage } from '../runner-stage.ts';

const runnerUrl = new URL('../agents-kit.ts', import.meta.url).href;
let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'leftovers-'));
});
// Unlike Node, this program accepts paths that are too long for the system.
afterEach(() => void execFileSync('rm', ['-rf', directory]));

/** Runs a program with a runner, `begin(agent, source)` and `failed()`, in a shell with lower limits. */
async function said(shell: string, script: string): Promise<string[]> {
  const program = `
    import fs from 'node:fs';
    import { createProcesses } from ${JSON.stringify(runnerUrl)};
    let onFailed, onStarted;
    const failed = () => new Promise((resolve) => { onFailed = resolve; });
    const started = () => new Promise((resolve) => { onStarted = resolve; });
    const runner = createProcesses({
      directory: ${JSON.stringify(directory)}, interpreters: new Map([['node', process.execPath]]),
      onReport({ type, agent, reason }) {
        if (type === 'agentStarted') onStarted?.(agent);
        if (type === 'agentFailed') onFailed?.(reason);
      },
    });
    const begin = (agent, source) =>
      runner.send({ type: 'startAgent', agent, agentType: 'c', epoch: 1, source, interpreter: 'node', state: undefined });
    ${script}
    await runner.stopAll();`;
  const node = [process.execPath, '--input-type=module', '-e', program];
  const { stdout } = await promisify(execFile)('/bin/sh', ['-c', `${shell} "$@"`, 'node', ...node]);
  return stdout.trim().split('\n');
}

/** Root may write to every directory unless it gives up that right. */
const asOthers = process.getuid?.() === 0 ? 'exec setpriv --bounding-set=-dac_override,-dac_read_search --' : 'exec';

describe('files in the directory of an agent', () => {
  test('the files are deleted with the agent or at the next start, even without write access, and the node continues', async () => {
    const left = join(directory, 'scratch', 'agent-left', 'cache');
    await mkdir(left, { recursive: true });
    await writeFile(join(left, 'module'), '');
    await chmod(left, 0o500);
    const source = `const fs = require('node:fs');
      fs.mkdirSync('cache/deep', { recursive: true });
      fs.writeFileSync('cache/deep/module', '');
      for (const name of ['cache/deep', 'cache', '.']) fs.chmodSync(name, 0o500);
      process.exit(3);`;
    const script = `begin('a', ${JSON.stringify(source)}); console.log(await failed());`;
    expect(await said(asOthers, script)).toEqual(['its process ended with code 3']);
    expect(await readdir(join(directory, 'scratch'))).toEqual([]);
  });

  test('files that cannot be removed stay, are reported once per start, and the node continues', async () => {
    const source = `const fs = require('node:fs');
      for (let depth = 0; depth < 20; depth++) { fs.mkdirSync('x'.repeat(250)); process.chdir('x'.repeat(250)); }
      process.exit(3);`;
    for (const left of [2, 4]) {
      const troubles: string[] = [];
      const interpreters = new Map([['node', process.execPath]]);
      const trouble = (reason: string) => void troubles.push(reason);
      const stage = new RunnerStage((onReport) => createProcesses({ directory, interpreters, onReport, trouble }));
      const begin = (agent: string, text: string) =>
        stage.runner.start({
          agent,
          agentType: 'c',
          epoch: 1,
          source: text,
          interpreter: 'node',
          state: undefined,
        });
      for (const agent of ['a', 'b']) begin(agent, source);
      for (const agent of ['a', 'b']) expect((await stage.failure(agent)).reason).toMatch(/code 3/);
      begin('good', processCounter);
      await stage.first('started');
      expect(await stage.run('good', 't', { add: 1 })).toMatchObject({ ok: true, value: 1 });
      await stage.runner.stopAll();
      expect(troubles).toEqual([expect.stringMatching(/ENAMETOOLONG/)]);
      expect(await readdir(join(directory, 'scratch'))).toHaveLength(left);
    }
  });
});

test('a node with too many open files reports it for the agent, and continues', async () => {
  const script = `
    const open = [];
    try { for (;;) open.push(fs.openSync('/dev/null')); } catch {}
    for (const file of open.splice(-3)) fs.closeSync(file);
    begin('a', ${JSON.stringify(processCounter)});
    console.log(await failed());
    // What the failed start still tells comes in the next turns of the loop.
    for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
    for (const file of open) fs.closeSync(file);
    begin('b', ${JSON.stringify(processCounter)});
    console.log('started', await started());`;
  expect(await said('ulimit -n 64; exec', script)).toEqual([
    'it cannot be started: too many files are open',
    'started b',
  ]);
});

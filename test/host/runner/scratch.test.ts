import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Scratch } from '../../../node/host/runner/scratch.ts';
import { createAgents, createProcesses } from '../agents-kit.ts';
import { bytes, RunnerStage } from '../runner-stage.ts';

const mb = 1024 * 1024;
let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'scratch-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

describe('the directory of an agent', () => {
  const seen: string[] = [];
  const make = (scratch: Scratch): string => {
    const path: string = scratch.make((mbMax) => void seen.push(`${path} ${mbMax}`));
    return path;
  };

  test.each([
    ['large files', [mb / 2, mb / 2, mb / 2]],
    ['very many small ones', Array.from({ length: 257 }, () => 1)],
  ])('a directory with too much content is reported once, with %s', async (_what, sizes) => {
    seen.length = 0;
    const scratch = new Scratch({ directory, trouble() {}, mbMax: 1, roundMs: 20 });
    const [good, bad] = [make(scratch), make(scratch)];
    await mkdir(join(bad, 'deep', 'er'), { recursive: true });
    await writeFile(join(good, 'file'), Buffer.alloc(mb / 2, 1));
    for (const [at, size] of sizes.entries()) await writeFile(join(bad, 'deep/er', String(at)), Buffer.alloc(size, 1));
    await vi.waitFor(() => expect(seen).toEqual([`${bad} 1`]), { timeout: 60_000 });
    const later = make(scratch);
    await writeFile(join(later, 'file'), Buffer.alloc(2 * mb, 1));
    await vi.waitFor(() => expect(seen).toEqual([`${bad} 1`, `${later} 1`]), { timeout: 60_000 });
    for (const path of [good, bad, later]) scratch.remove(path);
    await scratch.settled();
    expect(await readdir(directory)).toEqual([]);
  });
});

test('a process that fills the disk is ended, and its files are deleted', async () => {
  const source = `const { mkdirSync, writeFileSync } = require('node:fs');
    mkdirSync('logs');
    for (let at = 0; at < 4; at++) writeFileSync('logs/' + at, Buffer.alloc(1e6, 1));
    setInterval(() => {}, 1_000);`;
  const interpreters = new Map([['node', process.execPath]]);
  const limits = { scratchMbMax: 2, scratchRoundMs: 20 };
  const stage = new RunnerStage((onReport) => createProcesses({ directory, interpreters, onReport, limits }));
  stage.runner.start({ agent: 'a', agentType: 'c', epoch: 1, source, interpreter: 'node', state: undefined });
  expect((await stage.failure('a')).reason).toMatch(/more than the 2 MB of files/);
  await stage.runner.stopAll();
  expect(await readdir(join(directory, 'scratch'))).toEqual([]);
});

test('threads that fill the disk are ended with their process, and restart in an empty directory', async () => {
  const source = `import { writeFileSync } from 'node:fs';
    export default { init: () => 0, handle(state, mb) {
      if (mb > 0) writeFileSync('log', Buffer.alloc(mb * 1e6, 1));
      return { state, result: process.cwd() };
    } };`;
  const scratch = new Scratch({ directory: join(directory, 'files'), trouble() {}, mbMax: 2, roundMs: 20 });
  const stage = new RunnerStage((onReport) =>
    createAgents({ directory: join(directory, 'types'), onReport, scratch, limits: { sparesMax: 0 } }),
  );
  const begin = (epoch: number) => {
    stage.runner.start({ agent: 'a', agentType: 'c', epoch, source, state: undefined });
    return stage.first('started', (one) => one.epoch === epoch);
  };
  await begin(1);
  const { value: first } = await stage.run('a', 't0', 0);
  stage.runner.run('a', 1, 't1', bytes(3));
  expect((await stage.failure('a')).reason).toMatch(/more than 2 MB of files/);
  await begin(2);
  const { value: second } = await stage.run('a', 't2', 0, 2);
  expect(second).not.toBe(first);
  await vi.waitFor(() => expect(existsSync(String(first))).toBe(false), { timeout: 60_000 });
  expect(await readdir(String(second))).toEqual([]);
  await stage.runner.stopAll();
});

test('a task learns by its signal that there are too many files', async () => {
  const source = `import { once } from 'node:events'; import { rmSync, writeFileSync } from 'node:fs';
    export default { init: () => 0, async handle(state, _task, { signal }) {
      const aborted = once(signal, 'abort');
      writeFileSync('log', Buffer.alloc(3e6, 1));
      await aborted;
      rmSync('log');
      return { state, result: signal.reason.message };
    } };`;
  const scratch = new Scratch({ directory: join(directory, 'files'), trouble() {}, mbMax: 2, roundMs: 20 });
  const stage = new RunnerStage((onReport) =>
    createAgents({ directory: join(directory, 'types'), onReport, scratch, limits: { sparesMax: 0 } }),
  );
  stage.runner.start({ agent: 'a', agentType: 'c', epoch: 1, source, state: undefined });
  await stage.first('started', () => true);
  expect((await stage.run('a', 't', null)).value).toBe("the agent's directory exceeded its limit of 2 MB of files");
  await stage.runner.stopAll();
});

import { mkdir, mkdtemp, mkdtempDisposable, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { lookAtProcess } from '../../../node/cli/local-cluster/process-identity.ts';

test.runIf(process.platform === 'linux')('a process that has just started is read with its command line', async () => {
  const proc = await mkdtemp(join(tmpdir(), 'conclave-proc-'));
  try {
    await mkdir(join(proc, '7'));
    await writeFile(join(proc, '7', 'stat'), `7 (my (node)) S ${'0 '.repeat(18)}4711 0`);
    await writeFile(join(proc, '7', 'cmdline'), '');
    const seen = lookAtProcess(7, proc);
    await delay(50);
    await writeFile(join(proc, '7', 'cmdline'), 'node\0node.mjs\0');
    expect(await seen).toEqual({ pid: 7, started: '4711', command: 'node node.mjs', state: 'running' });
  } finally {
    await rm(proc, { recursive: true });
  }
});

test.runIf(process.platform === 'linux')(
  'a killed process counts as running until its last thread has ended',
  async () => {
    await using proc = await mkdtempDisposable(join(tmpdir(), 'conclave-proc-'));
    await mkdir(join(proc.path, '7'));
    await writeFile(join(proc.path, '7', 'cmdline'), '');
    const zombieWith = async (threads: number) => {
      await writeFile(join(proc.path, '7', 'stat'), `7 (node) Z ${'0 '.repeat(16)}${threads} 0 4711 0`);
      return lookAtProcess(7, proc.path);
    };
    expect(await zombieWith(2)).toMatchObject({ started: '4711', state: 'running' });
    expect(await zombieWith(1)).toBeUndefined();
  },
);

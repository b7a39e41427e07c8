import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createWorkerRunner } from '../../../node/host/threads/worker-runner.ts';
import { workerUrl } from '../agents-kit.ts';
import { RunnerStage } from '../runner-stage.ts';
import { scripted } from '../scripted-agents.ts';

let directory: string;
let stage: RunnerStage;

function start(agent: string, epoch = 1) {
  stage.runner.start({ agent, agentType: 'scripted', epoch, source: scripted, state: undefined });
  return stage.first('started', (one) => one.agent === agent && one.epoch === epoch);
}

/** Lets the runner measure this size of its process, and returns the agents that have failed so far. */
function failedAt(residentMb: number): string[] {
  vi.spyOn(process.memoryUsage, 'rss').mockReturnValue(residentMb * 2 ** 20);
  vi.advanceTimersToNextTimer();
  return stage.happened.flatMap((one) => (one.kind === 'failed' ? [one.agent] : []));
}

// The process may have 384 MB, and 512 MB for each thread.
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  directory = await mkdtemp(join(tmpdir(), 'resident-'));
  stage = new RunnerStage((onReport) => createWorkerRunner({ workerUrl, directory, onReport }));
});

afterEach(async () => {
  await stage.runner.stopAll();
  vi.useRealTimers();
  vi.restoreAllMocks();
  await rm(directory, { recursive: true, force: true });
});

async function leaveBehind(residentMb: number): Promise<void> {
  await Promise.all([start('a'), start('b'), start('stays')]);
  expect(failedAt(residentMb)).toEqual([]);
  for (const agent of ['a', 'b']) stage.runner.stop(agent, 1);
  await stage.run('stays', 't', '');
}

test('memory that ended threads leave in the process is charged to no agent, but growth beyond it is', async () => {
  await leaveBehind(1_500);
  expect(failedAt(1_500)).toEqual([]);
  stage.runner.stop('stays', 1);
  await start('stays', 2);
  expect(failedAt(1_500)).toEqual([]);
  expect(failedAt(1_500 + 896)).toEqual([]);
  expect(failedAt(1_500 + 897)).toEqual(['stays']);
});

test('the limit of the process falls when the memory of ended threads is returned', async () => {
  await leaveBehind(1_500);
  expect(failedAt(1_500)).toEqual([]);
  expect(failedAt(100)).toEqual([]);
  expect(failedAt(1_000)).toEqual(['stays']);
});

test('threads that come and go do not raise the limit of the process without end', async () => {
  await leaveBehind(1_500);
  expect(failedAt(1_920 + 897)).toEqual(['stays']);
});

test('a prepared thread counts towards the limit of the process', async () => {
  await start('a');
  stage.runner.prepare({ agent: 'b', agentType: 'scripted', source: scripted, migration: 1 });
  await stage.first('prepared');
  expect(failedAt(1_400)).toEqual([]);
});

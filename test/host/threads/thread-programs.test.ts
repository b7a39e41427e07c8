import { readdirSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import type { WorkerLimits } from '../../../node/host/threads/worker-runner.ts';
import { createAgents } from '../agents-kit.ts';
import { bytes, RunnerStage } from '../runner-stage.ts';

/** Starts a shell that starts a program, and returns the pids of both; or waits for one. */
const starter = `
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
export default {
  init: () => 0,
  async handle(state, { detached, waits, exits, idle }) {
    if (waits) execFileSync('sleep', ['1000']);
    if (exits) process.exit(3);
    if (idle) return { state, result: 'idle' };
    const shell = spawn('/bin/sh', ['-c', 'sleep 1000 & echo $!; wait'], { detached });
    const [said] = await once(shell.stdout, 'data');
    return { state, result: [shell.pid, Number(said)] };
  },
};`;

let directory: string;
let stage: RunnerStage;

function create(limits: Partial<WorkerLimits> = {}): void {
  stage = new RunnerStage((onReport, log) =>
    createAgents({ directory, limits: { sparesMax: 0, ...limits }, log, onReport }),
  );
}

const begin = (agent: string, source: string, isolation?: 'type') => {
  stage.runner.start({ agent, agentType: source.slice(0, 20), epoch: 1, source, isolation, state: undefined });
  return stage.first('started', (one) => one.agent === agent);
};

/** Whether a process is running; one that has ended and only awaits its parent does not count. */
function goesOn(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

const parentOf = (pid: number): number => Number(/\) . (\d+)/.exec(readFileSync(`/proc/${pid}/stat`, 'utf8'))?.[1]);

function childrenOf(parent: number): number[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  return pids.filter((pid) => goesOn(pid) && parentOf(pid) === parent);
}

async function programsOf(agent: string, task: object = {}): Promise<number[]> {
  const { value } = await stage.run(agent, 't', task);
  expect((value as number[]).map(goesOn)).toEqual([true, true]);
  return value as number[];
}

const haveEnded = (pids: number[]): Promise<void> =>
  vi.waitFor(() => expect(pids.filter(goesOn)).toEqual([]), { timeout: 60_000 });

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'programs-'));
  create();
});

afterEach(async () => {
  await stage.runner.stopAll();
  await rm(directory, { recursive: true, force: true });
});

describe.skipIf(process.platform !== 'linux')('programs that an agent starts', () => {
  test.each([{}, { detached: true }])('a program ends with its agent, with its child processes: %j', async (how) => {
    await Promise.all([begin('a', starter), begin('b', starter)]);
    const [of, others] = [await programsOf('a', how), await programsOf('b', how)];
    stage.runner.stop('a', 1);
    await haveEnded(of);
    expect(others.map(goesOn)).toEqual([true, true]);
    stage.runner.stop('b', 1);
    await haveEnded(others);
  });

  test('a program in a shared thread continues while other agents use the thread, and ends with the last of them', async () => {
    await Promise.all([begin('a', starter, 'type'), begin('b', starter, 'type')]);
    const pids = await programsOf('a');
    stage.runner.stop('a', 1);
    expect(await stage.run('b', 't', { idle: true })).toMatchObject({ value: 'idle' });
    expect(pids.map(goesOn)).toEqual([true, true]);
    stage.runner.stop('b', 1);
    await haveEnded(pids);
  });

  test('a program ends with a thread that ended by itself', async () => {
    await begin('a', starter);
    const pids = await programsOf('a');
    stage.runner.run('a', 1, 'exit', bytes({ exits: true }));
    await stage.failure('a');
    await haveEnded(pids);
  });

  test('the thread waits for the end of its programs, or it could not end itself', async () => {
    await stage.runner.stopAll();
    create({ taskTimeoutMs: 3_000, taskGraceMs: 100, endMsMax: 20_000 });
    await Promise.all([begin('a', starter), begin('b', starter)]);
    const [shell = 0] = await programsOf('b');
    stage.runner.run('a', 1, 't', bytes({ waits: true }));
    expect((await stage.failure('a')).reason).toMatch(/within 3000 ms/);
    const sleepers = (): number[] => childrenOf(parentOf(shell)).filter((pid) => pid !== shell);
    await vi.waitFor(() => expect(sleepers().filter(goesOn)).toEqual([]), { timeout: 60_000 });
    expect(await stage.run('b', 't2', { idle: true })).toMatchObject({ value: 'idle' });
  });
});

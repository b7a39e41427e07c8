import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { type ContainerLimits, createContainerRunner } from '../../../node/host/containers/container-runner.ts';
import { EngineWatch } from '../../../node/host/containers/docker-engine.ts';
import { EngineImitation } from '../../docker/engine-imitation.ts';
import { RunnerStage } from '../runner-stage.ts';

const container = { image: 'talk:1', memoryMb: 64, cpus: 1, pids: 64 };

describe('agents in containers while the engine is down', () => {
  let directory: string;
  let socketPath: string;
  let engine: EngineImitation;
  let stage: RunnerStage;
  const changes: (string | undefined)[] = [];

  const create = (limits: Partial<ContainerLimits> = {}): void => {
    const engineChanged = (reason: string | undefined) => void changes.push(reason);
    const init = { directory, node: 'n', socketPath, images: ['talk:1'], engineChanged, limits };
    stage = new RunnerStage((onReport, log) => createContainerRunner({ ...init, onReport, log }));
  };
  const start = (agent: string): void =>
    stage.runner.start({ agent, agentType: 'talk', epoch: 1, source: '', container, state: undefined });
  const running = (): number => [...engine.containers.values()].filter(({ state }) => state === 'running').length;
  const untilRunning = (count: number) => vi.waitFor(() => expect(running()).toBe(count), { timeout: 60_000 });
  const failures = () => stage.happened.filter(({ kind }) => kind === 'failed');

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'engine-down-'));
    socketPath = join(directory, 'docker.sock');
    engine = new EngineImitation();
    engine.addImage('talk:1');
    await engine.listen(socketPath);
    changes.length = 0;
  });

  afterEach(async () => {
    await stage.runner.stopAll();
    await engine.close();
    await rm(directory, { recursive: true, force: true });
  });

  test('the end of the engine is not the failure of the agents, which wait for it without a time limit', async () => {
    create({ startTimeoutMs: 4_000, engineDownAfterMs: 5_000 });
    const agents = ['a', 'b', 'c'];
    for (const agent of agents) start(agent);
    await untilRunning(3);
    await engine.close();
    for (const agent of agents) {
      const reason = expect.stringMatching(/^its container is lost: the container engine is gone: nothing listens at/);
      expect(await stage.failure(agent)).toMatchObject({ innocent: true, reason });
    }
    // The node starts them again at once.
    for (const agent of agents) start(agent);
    await vi.waitFor(() => expect(changes).toEqual([expect.stringMatching(/^the container engine is gone/)]), 60_000);
    expect(failures()).toHaveLength(3);
    engine.containers.clear();
    await engine.listen(socketPath);
    await untilRunning(3);
    expect(changes).toEqual([expect.any(String), undefined]);
  });

  test('an engine that fails over one agent alone does not hold back the others', async () => {
    create();
    engine.settings.refuse = ({ path, body }) =>
      path === '/containers/create' && String(body).includes('"conclave.agent":"bad"')
        ? { status: 500, message: 'layer does not exist' }
        : undefined;
    start('bad');
    expect(await stage.failure('bad')).toMatchObject({
      innocent: true,
      reason: 'its container cannot be started: the container engine refuses (500): layer does not exist',
    });
    start('good');
    await untilRunning(1);
    expect(changes).toEqual([]);
  });

  test('an engine that is down before any agent needs it is noticed', async () => {
    await engine.close();
    create({ tidyIntervalMs: 50, engineDownAfterMs: 100 });
    await vi.waitFor(() => expect(changes).toHaveLength(1), 60_000);
    await engine.listen(socketPath);
    await vi.waitFor(() => expect(changes).toEqual([expect.any(String), undefined]), 60_000);
  });
});

test('the engine is blamed for at most five failures of an agent in a row', () => {
  const watch = new EngineWatch({ ping: async () => {}, downAfterMs: 1, changed() {} });
  const blamed = Array.from({ length: 7 }, () => watch.failed('a'));
  expect(blamed).toEqual([true, true, true, true, true, false, false]);
  expect(watch.failed('b')).toBe(true);
  watch.stop();
});

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createContainerRunner } from '../../../node/host/containers/container-runner.ts';
import { EngineImitation } from '../../docker/engine-imitation.ts';
import { RunnerStage } from '../runner-stage.ts';

/** The warning for every container with limits if the kernel does not count memory. */
const discarded =
  'Your kernel does not support memory limit capabilities or the cgroup is not mounted. Limitation discarded.';

test('a limit that the engine does not enforce is reported once, not for every agent', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'warnings-'));
  const socketPath = join(directory, 'docker.sock');
  // Rootless Docker without control groups reports this about itself, not when a container is created.
  const info = { MemoryLimit: false, PidsLimit: false, CpuCfsQuota: true };
  const engine = new EngineImitation({ warnings: [discarded], info });
  engine.addImage('talk:1');
  await engine.listen(socketPath);
  const warned = vi.fn<(warning: string) => void>();
  const stage = new RunnerStage((onReport, log) =>
    createContainerRunner({ directory, node: 'n', socketPath, images: ['talk:1'], onReport, log, warned }),
  );
  onTestFinished(async () => {
    await stage.runner.stopAll();
    await engine.close();
    await rm(directory, { recursive: true, force: true });
  });
  const container = { image: 'talk:1', memoryMb: 64, cpus: 1, pids: 64 };
  for (const agent of ['a', 'b', 'c']) {
    stage.runner.start({ agent, agentType: 'talk', epoch: 1, source: '', container, state: undefined });
  }
  await vi.waitFor(() => {
    const running = [...engine.containers.values()].filter(({ state }) => state === 'running');
    expect(running).toHaveLength(3);
  }, 60_000);
  expect(warned.mock.calls.flat().sort()).toEqual([discarded, 'it does not enforce the limits of memory, processes']);
});

import { describe, expect, test } from 'vitest';
import { adminNetworkOf, labels } from '../../docker/container.ts';
import { connectEngine, type Engine } from '../../docker/engine.ts';
import type { StatusJson } from '../../node/cli/commands/status.ts';
import { describeWithDocker } from '../docker-engine.ts';
import { findPython } from '../python.ts';
import { say, stormSeconds, stormSeed, weather } from './harness/storm.ts';
import { faultKinds } from './harness/storm-faults.ts';
import { stormImages } from './harness/storm-images.ts';
import { Testbed } from './harness/testbed.ts';

const python = findPython();
const [workers, processes, containers] = [30, 10, 10];

interface Box {
  agent: string;
  node: string;
  /** The epoch in which the code started; the code may have continued in later ones. */
  epoch: number;
}

/** The containers of agents that the cluster's nodes created. */
async function boxesOf(docker: Engine, cluster: string): Promise<Box[]> {
  const found = await docker.listContainers({ all: true, filters: { label: [labels.owner] } });
  const own = found.filter(({ Labels: marks }) => marks[labels.owner]?.startsWith(`${cluster}/`));
  return own.map(({ Labels: marks }) => {
    const [agent = '', node = ''] = [marks['conclave.agent'], marks['conclave.node']];
    return { agent, node, epoch: Number(marks['conclave.epoch']) };
  });
}

/** Only the expected containers and processes of agents run, each where its host is. */
async function expectNoOrphans(testbed: Testbed, { agents }: StatusJson): Promise<void> {
  const { engine } = testbed.docker;
  const boxed = agents.filter(({ type }) => type === 'desk-boxed');
  await testbed.until('containers are those of agents', async () => {
    const boxes = await boxesOf(engine, testbed.fleet.name);
    const isOf = ({ agent, node, epoch }: Box): boolean =>
      boxed.some((one) => one.id === agent && one.host === node && epoch <= one.epoch);
    const distinct = new Set(boxes.map(({ agent }) => agent));
    return boxes.length === boxed.length && distinct.size === boxed.length && boxes.every(isOf);
  });
  for (const { name, handle } of await testbed.fleet.list()) {
    const here = agents.filter(({ type, host_name: host }) => type === 'desk-python' && host === name);
    await testbed.until(`the processes on ${name} are those of agents`, async () => {
      const { Processes: found } = await engine.api.json<{ Processes: string[][] }>(`GET /containers/${handle}/top`);
      return found.filter((row) => row.at(-1)?.includes('python3')).length === here.length;
    });
  }
}

/** Address of this machine in the nodes' network. */
async function gatewayOf(testbed: Testbed): Promise<string> {
  const { engine, name } = testbed.docker;
  const { IPAM } = await engine.getNetwork(adminNetworkOf(name)).inspect();
  return (IPAM as { Config: { Gateway: string }[] }).Config[0]?.Gateway ?? '';
}

describeWithDocker('fifty agents of three runtimes on five nodes in containers', () => {
  // In CI a skipped storm would look like a successful one.
  describe.skipIf(python === undefined && process.env.CI === undefined)('where there is python3', () => {
    const timeout = (stormSeconds + 500) * 1_000;
    test('a storm of faults loses and doubles no task, leaves no orphan, and no outside system accepts an older epoch', {
      timeout,
    }, async () => {
      if (python === undefined) throw new Error('there is no python3 for the storm: install it');
      const docker = await connectEngine();
      const begunMs = performance.now();
      const images = await stormImages(docker, python);
      say(`images made in ${Math.round(performance.now() - begunMs)} ms`);
      const programs = { interpreters: [`python3=${python.program}`], containers: [images.agent] };
      const command = [python.program, '-B', '/agent/agent.py'];
      const spec = { image: images.agent, command, memory_mb: 128, cpus: 0.5, pids: 16 };
      let name = '';
      try {
        await Testbed.with(
          'docker',
          async (testbed) => {
            name = testbed.fleet.name;
            await weather(testbed, {
              seed: stormSeed,
              seconds: stormSeconds,
              kinds: faultKinds,
              perSecond: 40,
              workers,
              processes,
              containers: { count: containers, spec },
              gateway: gatewayOf,
              atEnd: expectNoOrphans,
            });
          },
          { programs, base: images.base },
        );
        expect(await boxesOf(docker, name)).toEqual([]);
      } finally {
        await images.remove();
      }
    });
  });
});

import { expect, test } from 'vitest';
import { describeWithDocker } from '../docker-engine.ts';
import { Testbed } from './harness/testbed.ts';

/** Once for each change, since the simulator runs many more starts; 20 and more on demand. */
const times = Number(process.env.FOUNDING_TIMES ?? 1);

/** More than eight nodes gossip otherwise. The simulator founds larger clusters on shared machines. */
const manyNodes = Number(process.env.FOUNDING_NODES ?? 12);

/** Ends the test if a node hangs. A busy machine takes seconds for a first answer. */
const firstAnswerMsMax = 60_000;

test('many nodes that start at the same moment become one cluster', { timeout: 300_000 }, async () => {
  await expectOneCluster('processes', manyNodes);
});

describeWithDocker('five containers that start at the same moment', () => {
  test('five containers become one cluster', { timeout: 400_000 }, async () => {
    for (let time = 0; time < times; time++) await expectOneCluster('docker');
  });
});

interface View {
  cluster: string;
  nodes: unknown[];
  leader: { id: string } | null;
}

async function expectOneCluster(kind: 'docker' | 'processes', count = 5): Promise<void> {
  await Testbed.with(kind, async (testbed) => {
    await testbed.up(count);
    // One at a time: a node of a large cluster loads its routes with the first request, and all share the cores.
    for (const { admin } of testbed.nodes) await testbed.call(admin, '/status', undefined, firstAnswerMsMax);
    let views: View[] = [];
    // Followers learn of the last joined node with the next heartbeat.
    await testbed.until('every node knows all members and one leader', async () => {
      const answers = await Promise.all(testbed.nodes.map(({ admin }) => testbed.call(admin, '/status')));
      views = answers.map(({ body }) => body as View);
      const leaders = new Set(views.map(({ leader }) => leader?.id));
      return views.every(({ nodes, leader }) => nodes.length === count && leader !== null) && leaders.size === 1;
    });
    expect(new Set(views.map(({ cluster }) => cluster)).size).toBe(1);
  });
}

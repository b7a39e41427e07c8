import { expect, test } from 'vitest';
import type { Node } from '../../../../node/node.ts';
import { Cluster, deployment } from '../../cluster.ts';

const settings = { writeTimeoutMs: 10_000 };
const workload = { agents: 1, clients: 1, thinkMsMax: 2_000 };
const readinessOf = ({ world }: Cluster, node: string) => (world.host(node).node as Node).readiness();

/** Lets the disks hang, and writes to the log, so that each of the nodes has a write pending. */
function hang({ world }: Cluster, nodes: readonly string[]): void {
  for (const node of nodes) world.setDiskTrouble(node, 'hung');
  for (const node of nodes) world.request(node, deployment(`extra-${node}`));
}

test.each(['the leader', 'a follower'])(
  '%s whose disk hangs is not ready, ends, and is replaced as a replica',
  (who) => {
    const cluster = new Cluster('hung', { nodes: 4, settings }, workload).begin();
    const { world, leader, simulation } = cluster;
    const holders = () => [...simulation.ledger.agents.values()].flatMap(({ active }) => active?.holders ?? []);
    const node = who === 'the leader' ? leader : (holders().find((replica) => replica !== leader) ?? '');
    hang(cluster, [node]);
    world.runFor(7_000);
    expect(readinessOf(cluster, node)).toEqual({
      ready: false,
      reason: expect.stringMatching(/^its disk has finished/),
    });
    expect(world.exits).toEqual([]);
    world.runUntil(() => world.exits.length > 0, 15_000, 'the end of the node');
    expect(world.exits).toMatchObject([{ node, code: 74, reason: expect.stringMatching(/^its disk hangs/) }]);
    world.runUntil(() => !holders().includes(node), 30_000, 'another holder');
    cluster.progress(1, 10_000);
  },
);

test.each([1, 3])('no node ends while the disks of all %i hang, and all go on afterwards', (nodes) => {
  const cluster = new Cluster('stall', { nodes, settings }, workload).begin();
  const { world } = cluster;
  hang(cluster, world.nodes);
  world.runFor(20_000);
  expect(world.nodes.filter((node) => readinessOf(cluster, node).ready)).toEqual([]);
  // The last disk returns when the others have a leader again.
  for (const node of world.nodes) {
    world.setDiskTrouble(node, undefined);
    world.runFor(3_000);
  }
  expect(world.exits).toEqual([]);
  expect(world.nodes.filter((node) => readinessOf(cluster, node).ready)).toEqual(world.nodes);
  cluster.progress(1, 10_000);
});

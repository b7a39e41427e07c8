import { expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

const threeNodes = (seed: string): Cluster => new Cluster(seed, { nodes: 3 }, { agents: 1, clients: 0 }).begin();

test('a node that restarts before its death is committed keeps its new connections', () => {
  const { world, leader, simulation } = threeNodes('early restart');
  const restarted = world.nodes.find((node) => node !== leader) ?? '';
  for (const node of world.nodes) if (node !== restarted) world.host(node).disk.syncMsLeast = 100;
  const hangUps: string[] = [];
  world.watch({ did: (node, { type }) => void (type === 'hangUp' && hangUps.push(node)) });
  world.crash(restarted);
  world.runFor(50);
  world.restart(restarted);
  world.runUntil(() => simulation.ledger.members.get(restarted)?.boot === 2, 10_000, 'the admission');
  world.runFor(1_000);
  expect(world.reports.get(leader)?.map(({ kind }) => kind)).toContain('memberDead');
  expect(hangUps).toEqual([]);
});

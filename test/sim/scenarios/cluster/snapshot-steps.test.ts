import { expect, test } from 'vitest';
import { keys } from '../../../../node/kernel/log/records.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import { Cluster, deployment } from '../../cluster.ts';

const settings = { compactEntries: 16, keptEntries: 0, snapshotStepAgents: 2, snapshotPartBytes: 2_048 };

/** A cluster in which a host was cut off until its agents ran elsewhere and the leader had compacted its log. */
function withHostBehind(seed: string): { cluster: Cluster; victim: string; marks: Marks } {
  const cluster = new Cluster(seed, { nodes: 3, settings }, { agents: 6 }).begin();
  const { world, leader } = cluster;
  const marks = new Marks(world);
  world.watch(marks);
  const victim = cluster.agents.map((agent) => cluster.hostOf(agent)).find((node) => node !== leader) ?? '';
  const cut = world.partition([[victim], world.nodes.filter((node) => node !== victim)], 'lost');
  world.runUntil(() => cluster.simulation.ledger.members.get(victim)?.membership === 'dead', 30_000);
  for (let n = 0; n < 8; n++) cluster.ask(leader, deployment(`later-${n}`, { holders: 2 }));
  const runsElsewhere = (agent: string): boolean =>
    world.instances().some((one) => one.agent === agent && one.node !== victim);
  world.runUntil(() => cluster.agents.every(runsElsewhere), 30_000, 'that all agents run on the other nodes');
  world.runFor(2_000);
  world.mend(cut);
  return { cluster, victim, marks };
}

test('a running host installs a snapshot in steps, and ends the agents that it has lost', () => {
  const { cluster, victim, marks } = withHostBehind('install in steps');
  const { world } = cluster;
  const instances = (): number => world.instances().filter(({ node }) => node === victim).length;
  expect(instances()).toBeGreaterThan(0);
  world.runUntil(() => marks.hit.has('snapshot-installed-in-steps'), 30_000, 'the installation');
  world.runUntil(() => instances() === 0, 1_000, 'the end of the instances');
  cluster.finish();
});

test('a node that crashes after each of the first parts of a snapshot installs it in the end', () => {
  const { cluster, victim, marks } = withHostBehind('crash in steps');
  const { world } = cluster;
  let parts = 0;
  world.watch({
    durable(node, writes) {
      if (node === victim && writes.some(({ key, value }) => value && key.startsWith(keys.snapshotParts))) parts += 1;
    },
  });
  for (const written of [1, 2, 3]) {
    parts = 0;
    world.runUntil(() => parts >= written, 30_000, `part ${written}`);
    world.crash(victim, 'noticed');
    world.restart(victim);
  }
  expect(marks.hit.get('node-died-while-it-installed-a-snapshot')).toBe(3);
  world.runUntil(() => marks.hit.has('snapshot-installed-in-steps'), 30_000, 'the installation');
  cluster.finish();
});

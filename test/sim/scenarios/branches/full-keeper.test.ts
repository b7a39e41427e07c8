import { expect, test } from 'vitest';
import { keys } from '../../../../node/kernel/log/records.ts';
import { limits } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agents = ['web-1', 'web-2'];

/** Five nodes that hold both autonomous agents, and may keep two branches each. */
function clusterWithRoomForTwo(): Cluster {
  const settings = { quotas: { ...limits, branchesKeptMax: 2 } };
  const cluster = new Cluster('full keepers', { nodes: 5, settings }, { agents: 1, clients: 0 }).begin();
  const spec = {
    agentType: 'plain-tally',
    source: 'simulated',
    count: 2,
    holders: 5,
    partition: 'autonomous',
  } as const;
  cluster.ask(cluster.leader, deployment('web', spec));
  cluster.world.runFor(500);
  return cluster;
}

function branchOf(cluster: Cluster, node: string, agent: string, id: string): string | undefined {
  const payload = toBytes(JSON.stringify({ id }));
  const outcome = cluster.ask(node, { type: 'task', agent, task: id, payload, ttlMs: 8_000 });
  return outcome.ok ? (outcome.result as { branch?: string }).branch : outcome.error.code;
}

test.each([0, 1])('a full keeper that runs one branch takes over the other one (keeper %d)', (at) => {
  const cluster = clusterWithRoomForTwo();
  const { world } = cluster;
  const side = agents.map((agent) => cluster.hostOf(agent));
  const [stays = '', dies = ''] = at === 0 ? side : side.toReversed();
  world.partition([side]);
  const before = agents.map((agent) => branchOf(cluster, stays, agent, 'first'));
  world.crash(dies);
  expect(agents.map((agent) => branchOf(cluster, stays, agent, 'second'))).toEqual(before);
});

test('a node whose forks fill its capacity runs no further branch, and reports that', () => {
  const cluster = clusterWithRoomForTwo();
  const { world } = cluster;
  const hosts = agents.map((agent) => cluster.hostOf(agent));
  const lone = world.nodes.find((node) => !hosts.includes(node) && node !== cluster.leader) ?? '';
  const cut = world.partition([[lone]]);
  for (const agent of agents) for (const node of [lone, cluster.leader]) branchOf(cluster, node, agent, `at-${node}`);
  world.mend(cut);
  world.runFor(5_000);
  world.partition([[lone]]);
  world.runFor(6_000);
  expect(world.host(lone).disk.keys(keys.branch(''))).toHaveLength(2);
  const texts = world.reports.get(lone)?.flatMap(({ kind, text }) => (kind === 'branchStopped' ? text : []));
  expect(texts?.[0]).toMatch(/cannot run here: the node keeps its limit of 2 branches and forks/);
});

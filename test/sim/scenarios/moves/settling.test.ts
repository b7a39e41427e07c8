import { expect, test } from 'vitest';
import { stopSettingsOf } from '../../../../node/config/environment.ts';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { Cluster, deployment } from '../../cluster.ts';

const calm = { thinkMsMin: 500, thinkMsMax: 1_000 };

function waitsFor(cluster: Cluster, node: string): string {
  const outcome = cluster.ask(cluster.leader, { type: 'settling', node, consistency: 'leader' });
  return outcome.ok ? (outcome.result as Results['settling']).waitsFor : outcome.error.code;
}

/** Returns the reasons that the leader gave until the node had settled. */
function untilSettled(cluster: Cluster, node: string): string[] {
  const reasons = new Set<string>();
  for (let attempts = 0; attempts < 3_000; attempts++) {
    const reason = waitsFor(cluster, node);
    if (reason === '') return [...reasons];
    reasons.add(reason);
    cluster.world.runFor(5);
  }
  throw cluster.world.failure(`${node} does not settle: ${[...reasons].join('; ')}`);
}

const followers = ({ world, leader }: Cluster): string[] => world.nodes.filter((node) => node !== leader);

test('a restarted node settles when it holds the replicas that were missing', () => {
  const cluster = new Cluster('settling', { nodes: 3 }, { agents: 3, ...calm }).begin();
  const { world } = cluster;
  const [node = ''] = followers(cluster);
  world.stop(node);
  world.runUntil(() => world.host(node).state === 'off', 10_000, `${node} is gone`);
  world.runFor(8_000);
  world.restart(node);
  expect(untilSettled(cluster, node)).toContainEqual(expect.stringMatching(/^an agent /));
  const { result: agents } = cluster.ask(cluster.leader, { type: 'agents' }) as { result: AgentView[] };
  expect(agents.map(({ status, holders }) => [status, holders.includes(node)])).toEqual(
    Array(3).fill(['active', true]),
  );
  cluster.finish();
});

test('a node settles although another one is dead and an agent has no node', () => {
  const cluster = new Cluster('settling degraded', { nodes: 5 }, { agents: 1, ...calm }).begin();
  const { world } = cluster;
  const [dead = '', node = ''] = followers(cluster);
  const affinities = [{ kind: 'node' as const, to: dead, weight: 100, required: true }];
  cluster.ask(cluster.leader, deployment('bound', { constraints: { affinities } }));
  cluster.ask(cluster.leader, deployment('wide', { holders: 5 }));
  world.runFor(1_000);
  world.crash(dead);
  world.crash(node);
  world.runFor(3_000);
  world.restart(node);
  expect(untilSettled(cluster, node)).toContain('it is no living member');
});

test('a longer stop timeout gives all its time to the drain', () => {
  const cluster = new Cluster('long stop', { nodes: 3, settings: stopSettingsOf(13) }, { agents: 1, ...calm }).begin();
  const { world } = cluster;
  const [node = ''] = followers(cluster);
  const affinities = [{ kind: 'node' as const, to: node, weight: 100, required: true }];
  cluster.ask(cluster.leader, deployment('bound', { constraints: { affinities } }));
  world.runFor(1_000);
  world.stop(node);
  world.runFor(8_500);
  expect(cluster.hostOf('bound')).toBe(node);
  world.runUntil(() => world.host(node).state === 'off', 3_000, `${node} is gone`);
});

test('a drained node ends without waiting for its stop timeout when it does not learn that it has left', () => {
  const cluster = new Cluster(
    'unheard leave',
    { nodes: 4, settings: stopSettingsOf(300) },
    { agents: 1, ...calm },
  ).begin();
  const { world } = cluster;
  const [node = ''] = followers(cluster);
  world.watch({
    reported(_node, { kind }) {
      if (kind === 'memberLeft') world.network.cut([[cluster.leader, node]], true);
    },
  });
  world.stop(node);
  world.runUntil(() => world.host(node).state === 'off', 10_000, `${node} is gone`);
  expect(world.exits.at(-1)).toMatchObject({ node, code: 0, reason: 'it is drained, and hears no leader any more' });
});

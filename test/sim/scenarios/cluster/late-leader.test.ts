import { describe, expect, test } from 'vitest';
import { Cluster, deployment } from '../../cluster.ts';

const nodes = 40;
const agents = 200;

/** A cluster whose nodes take 3 ms for each event, as on a machine that many of them share, with a large deployment. */
function deployedSlowly(): { cluster: Cluster; termBefore: number; kinds: Set<string> } {
  const cluster = new Cluster('late', { nodes, startSpreadMs: 3_000 }, { agents: 1, clients: 1 }).begin();
  const { world, term: termBefore } = cluster;
  const kinds = new Set<string>();
  const active = new Set<unknown>();
  world.runFor(3_000);
  world.watch({
    reported: (_node, { kind, details }) => {
      kinds.add(kind);
      if (kind === 'agentActive') active.add(details['agent']);
    },
  });
  for (const node of world.nodes) world.host(node).serviceMs = 3;
  world.request(cluster.leader, deployment('many', { name: undefined, count: agents }));
  world.runUntil(() => active.size === agents, 60_000, 'that all agents are active');
  return { cluster, termBefore, kinds };
}

describe(`a cluster of ${nodes} slow nodes`, () => {
  test('a leader that is late because of a deployment stays, and is replaced all the same when it falls silent', () => {
    const { cluster, termBefore, kinds } = deployedSlowly();
    expect(cluster.term).toBe(termBefore);
    expect(['memberDead', 'autonomyBegan'].filter((kind) => kinds.has(kind))).toEqual([]);
    for (const node of cluster.world.nodes) cluster.world.host(node).serviceMs = 0;
    cluster.world.crash(cluster.leader, 'silent');
    cluster.world.runUntil(() => cluster.term > termBefore, 4_800, 'that another node leads');
  });
});

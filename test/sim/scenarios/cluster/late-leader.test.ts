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

test('a large cluster keeps its leader and its members while all nodes stand still for longer and longer', () => {
  const cluster = new Cluster('starved', { nodes: 12 }, { agents: 2, clients: 1 }).begin();
  const { world, term, leader } = cluster;
  const kinds = new Set<string>();
  world.runFor(3_000);
  world.watch({ reported: (_node, { kind }) => void kinds.add(kind) });
  for (const pauseMs of [500, 1_500, 3_000, 4_000, 4_000]) {
    for (const nodes of [[leader], ...[0, 1].map((half) => world.nodes.filter((_, at) => at % 2 === half))]) {
      for (const node of nodes) world.pause(node);
      world.runFor(pauseMs);
      for (const node of nodes) world.resume(node);
      world.runFor(300);
    }
  }
  expect(['leaderElected', 'memberDead'].filter((kind) => kinds.has(kind))).toEqual([]);
  world.runFor(60_000);
  world.crash(leader, 'silent');
  world.runUntil(() => cluster.term > term, 1_500, 'that another node leads');
});

test.each([
  ['share one core', 1, false],
  ['have four cores', 4, true],
])(
  'nine nodes that %s: the first pause of the leader causes an election only with enough cores',
  (_, machineCores, elects) => {
    const plan = { nodes: 9, perMachine: 9, settings: { machineCores } };
    const { world, term, leader, simulation } = new Cluster('crowded', plan, { agents: 1, clients: 1 }).begin();
    // The timeout scale of the start has faded by then.
    world.runFor(62_000);
    world.pause(leader);
    world.runFor(1_000);
    world.resume(leader);
    world.runFor(500);
    expect(simulation.ledger.term > term).toBe(elects);
  },
);

import { expect, test } from 'vitest';
import { heldMsMax } from '../../../../node/kernel/membership/admission-batches.ts';
import { Cluster } from '../../cluster.ts';

const founders = 5;

/** Five founders, and further nodes that start one after the other. `growsTo`: the size that these announce. */
function growing(seed: string, count: number, everyMs: number, growsTo?: number) {
  const plan = { nodes: founders, expect: founders, ...(growsTo && { growsTo }) };
  const cluster = new Cluster(seed, plan, { agents: 2 }).begin();
  const { world, simulation } = cluster;
  const later = Array.from({ length: count }, (_, at) => world.addNode(at * everyMs));
  const configurations = new Set<number>();
  world.watch({ reported: (_, { kind, index }) => void (kind === 'votersChanged' && configurations.add(index)) });
  const isAlive = (node: string): boolean => simulation.ledger.members.get(node)?.membership === 'alive';
  const awaitMembers = (nodes: readonly string[], withinMs: number): number =>
    world.runUntil(() => nodes.every(isAlive), withinMs, `that ${nodes.length} nodes are members`);
  return { cluster, world, later, configurations, isAlive, awaitMembers };
}

test('nodes that announce each other are admitted when the last one asks, with one entry and one configuration', () => {
  const { cluster, world, later, configurations, isAlive, awaitMembers } = growing('together', 15, 1_000, 20);
  const before = cluster.simulation.ledger.index;
  const joinedAt = new Map<unknown, number>();
  world.watch({
    reported: (_, { kind, index, details }) => void (kind === 'memberJoined' && joinedAt.set(details['node'], index)),
  });
  world.runFor(13_900);
  expect(later.filter(isAlive)).toEqual([]);
  awaitMembers(later, 1_000);
  cluster.settle();
  expect([...configurations].filter((index) => index > before)).toHaveLength(1);
  const indexes = later.map((node) => joinedAt.get(node) ?? 0);
  expect(new Set(indexes).size).toBe(later.length);
  expect(new Set(indexes.map((index) => cluster.simulation.ledger.raftIndexOf(index))).size).toBe(1);
  cluster.finish();
});

test('nodes wait only a few seconds for others that never start', () => {
  const { later, awaitMembers } = growing('fewer', 4, 500, 40);
  awaitMembers(later, 7_000);
});

test('nodes wait for a limited time while others keep coming', () => {
  const { later, awaitMembers } = growing('trickle', 20, 3_000, 100);
  expect(awaitMembers(later.slice(0, 1), heldMsMax + 1_000)).toBeGreaterThan(heldMsMax - 1_000);
});

test('a member that restarts does not wait for a batch, and the next leader admits those that waited', () => {
  const { cluster, world, later, isAlive, awaitMembers } = growing('new leader', 10, 1_000, 15);
  const { leader } = cluster;
  world.runFor(3_000);
  world.crash(leader);
  world.runUntil(() => !isAlive(leader), 3_000, 'that the leader is declared dead');
  world.restart(leader);
  awaitMembers([leader], 1_500);
  expect(later.filter(isAlive)).toEqual([]);
  awaitMembers(later, 10_000);
  cluster.finish();
});

test('a node that dies right after a mass join is declared dead, before its neighbours have connected', () => {
  const { cluster, world, later, isAlive, awaitMembers } = growing('early death', 25, 100, 30);
  awaitMembers(later, 5_000);
  const victim = later[7] ?? '';
  world.crash(victim, 'silent');
  world.runUntil(() => !isAlive(victim), 20_000, 'that the node is declared dead');
  expect(world.nodes.filter((node) => !isAlive(node))).toEqual([victim]);
  world.restart(victim);
  cluster.finish();
});

test('a large cluster admits nodes that announce nothing in batches, and a single one at once', () => {
  const { cluster, world, later, configurations, awaitMembers } = growing('unannounced', 30, 100);
  awaitMembers(later, 8_000);
  cluster.settle();
  expect(configurations.size).toBeLessThan(later.length / 2);
  // An entry that admits several nodes skips an index for each further one.
  expect(cluster.simulation.ledger.raftIndexOf(cluster.simulation.ledger.index)).toBeLessThan(
    cluster.simulation.ledger.index,
  );
  world.runFor(3_000);
  awaitMembers([world.addNode()], 800);
});

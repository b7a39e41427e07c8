import { expect, test } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Cluster } from '../../cluster.ts';

const { tickMs } = defaultSettings;
const seeds = ['a', 'b', 'c', 'd', 'e', 'f'];

/** Three nodes, of which the two that do not host the agent have been down for seconds. */
function withoutMajority(seed: string) {
  const cluster = new Cluster(seed, { nodes: 3, disk: { stallChance: 0 } }, { agents: 1, clients: 0 }).begin();
  const { world } = cluster;
  const host = cluster.hostOf('counter');
  const [returning = '', other = ''] = world.nodes.filter((node) => node !== host);
  world.runFor(1_000);
  for (const node of [returning, other]) world.crash(node);
  return { cluster, world, host, returning };
}

test('a restarted node asks for its admission right after an election', () => {
  for (const seed of seeds) {
    const { cluster, world, returning } = withoutMajority(seed);
    const { term, simulation } = cluster;
    world.runFor(4_000);
    world.restart(returning);
    world.runUntil(() => cluster.term > term, 10_000, 'the election');
    const isAdmitted = (): boolean => simulation.ledger.members.get(returning)?.boot === 2;
    expect(world.runUntil(isAdmitted, 10_000, 'the admission')).toBeLessThan(tickMs);
  }
});

test('a host acknowledges a durable step as soon as it has caught up with the log', () => {
  for (const seed of seeds) {
    const { world, host, returning, cluster } = withoutMajority(seed);
    const task = {
      type: 'task',
      agent: 'counter',
      task: 't',
      payload: toBytes('{"serial":1}'),
      ttlMs: 20_000,
    } as const;
    const asked = world.request(host, task);
    world.runFor(defaultSettings.hostSilentMs + 1_000);
    const { term } = cluster;
    world.restart(returning);
    world.runUntil(() => cluster.term > term, 10_000, 'the election');
    expect(world.runUntil(() => asked.outcome?.ok === true, 10_000, 'the answer')).toBeLessThan(tickMs);
  }
});

test('a member that hears a majority again dials the others without waiting for its turn', () => {
  const cluster = new Cluster('healed', { nodes: 5 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const away = world.nodes.findLast((node) => node !== leader) ?? '';
  world.partition([[away]]);
  world.runUntil(() => world.network.connectionsOf(away) === 0, 20_000, 'the end of the connections');
  const dialled = new Set<string>();
  let unconnected: string[] | undefined;
  world.watch({
    reported(node, { kind }) {
      if (node !== away || kind !== 'quorumFound') return;
      unconnected = world.nodes.filter((other) => other !== away && !world.network.isConnected(away, other));
    },
    did: (node, effect) => void (node === away && unconnected && effect.type === 'dial' && dialled.add(effect.node)),
  });
  world.heal();
  world.runUntil(() => unconnected !== undefined, 20_000, 'the majority');
  world.runFor(1);
  expect(unconnected).not.toEqual([]);
  expect([...dialled].sort()).toEqual(unconnected);
});

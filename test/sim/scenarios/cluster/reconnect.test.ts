import { expect, test } from 'vitest';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { Cluster } from '../../cluster.ts';

const { rejoinIntervalMs, tickMs } = defaultSettings;
const seeds = ['a', 'b', 'c', 'd', 'e', 'f'];

const threeNodes = (seed: string): Cluster => new Cluster(seed, { nodes: 3 }, { agents: 1, clients: 0 }).begin();

test('a restarted node connects to all members without waiting for their next dials', () => {
  for (const seed of seeds) {
    const { world } = threeNodes(seed);
    world.crash('n3');
    world.runFor(3_000);
    world.restart('n3');
    const isConnected = (): boolean => world.network.connectionsOf('n3') === 2;
    expect(world.runUntil(isConnected, 10_000, 'both connections')).toBeLessThan(tickMs);
  }
});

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

test('members reconnect at their next tick after a reset, and at the usual pause if resets go on', () => {
  const { world } = threeNodes('reset');
  world.runFor(3_000);
  const reconnect = (): number => {
    world.network.reset('n1', 'n2');
    world.runUntil(() => !world.network.isConnected('n1', 'n2'), 100, 'the reset');
    return world.runUntil(() => world.network.isConnected('n1', 'n2'), 10_000, 'a new connection');
  };
  expect(reconnect()).toBeLessThan(2 * tickMs);
  expect(reconnect()).toBeGreaterThan(rejoinIntervalMs - tickMs);
});

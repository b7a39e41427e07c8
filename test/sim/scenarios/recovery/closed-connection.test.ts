import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Cluster, deployment } from '../../cluster.ts';

const operations = {
  task: (agent: string, serial: number): Operation => {
    return { type: 'task', agent, task: `t${serial}`, payload: toBytes(JSON.stringify({ serial })), ttlMs: 9_000 };
  },
  read: (agent: string): Operation => ({ type: 'state', agent, ttlMs: 9_000 }),
};
const soonMs = defaultSettings.holderRetryMs / 5;

describe.each(['task', 'read'] as const)('a %s that needs the other replica does not wait for a timer', (kind) => {
  test('if their idle connection closes just then', () => {
    const settings = { fullMeshMax: 4, watchersMax: 2, connectionIdleMs: 500 };
    const cluster = new Cluster('idle', { nodes: 10, settings }, { agents: 1, clients: 0 }).begin();
    const { world, simulation } = cluster;
    const { network } = world;
    cluster.ask(cluster.leader, deployment('a', { holders: 2, count: 10 }));
    for (let at = 1; at <= 5; at++) cluster.ask(cluster.leader, { type: 'migrate', agent: `a-${at}` });
    world.runFor(10_000);
    const placed = [...simulation.ledger.agents].map(([agent, { active }]) => ({ agent, ...active }));
    const found = placed.find(({ holders: [one = '', other = ''] = [] }) => !network.isConnected(one, other));
    const { agent = '', host = '', holders = [] } = found ?? {};
    let isClosing = false;
    world.watch({
      did: (node, effect) => {
        if (effect.type !== 'send' || effect.message.type !== 'connectionIdle') return;
        isClosing ||= holders.includes(node) && holders.includes(effect.to);
      },
    });
    for (let serial = 1; serial <= 4; serial++) {
      expect(cluster.ask(host, operations.task(agent, 100 + serial)).ok).toBe(true);
      isClosing = false;
      world.runUntil(() => isClosing, 5_000, 'the end of the connection');
      const askedMs = world.nowMs;
      expect(cluster.ask(host, operations[kind](agent, serial)).ok).toBe(true);
      expect(world.nowMs - askedMs).toBeLessThan(soonMs);
    }
  });

  test('once their connection is open again after a reset', () => {
    const cluster = new Cluster('reset', { nodes: 5 }, { agents: 1, holders: 2, clients: 0 }).begin();
    const { world, simulation } = cluster;
    const { host = '', holders = [] } = simulation.ledger.agents.get('counter')?.active ?? {};
    let connectedMs = 0;
    world.network.onConnect = () => {
      connectedMs = world.nowMs;
    };
    for (let serial = 1; serial <= 4; serial++) {
      world.runFor(3_100);
      world.network.reset(host, holders.find((node) => node !== host) ?? '');
      // The answer may also pass before the reset reaches both ends.
      connectedMs = world.nowMs;
      expect(cluster.ask(host, operations[kind]('counter', serial)).ok).toBe(true);
      expect(world.nowMs - connectedMs).toBeLessThan(soonMs);
    }
  });
});

import { queryObjects } from 'node:v8';
import { expect, test } from 'vitest';
import { Instance } from '../../../../node/agents/hosting/instance.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { Cluster, deployment } from '../../cluster.ts';

const settings = { compactEntries: 50, keptEntries: 0 };

/** Records of the short-lived agents on the disks. */
const recordsOf = ({ world }: Cluster): string[] =>
  world.nodes.flatMap((node) => [...world.host(node).disk.load().keys()].filter((key) => /\b[ab]-\d/.test(key)));

test('nodes keep nothing of deleted agents, however many there were', () => {
  const cluster = new Cluster('short lives', { nodes: 3, settings }, { agents: 1 }).begin();
  const { world } = cluster;
  const [node = ''] = world.nodes;
  const wave = (name: string): void => {
    const deployed = cluster.ask(node, deployment(name, { count: 5 }));
    expect(deployed.ok).toBe(true);
    expect(recordsOf(cluster).length).toBeGreaterThan(10);
    const agents = [1, 2, 3, 4, 5].map((n) => `${name}-${n}`);
    const askAll = (operationOf: (agent: string) => Operation): void => {
      const asked = agents.map((agent) => world.request(node, operationOf(agent)));
      world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 30_000, 'the answers');
      expect(asked.filter(({ outcome }) => outcome?.ok !== true)).toEqual([]);
    };
    const payload = Buffer.from(JSON.stringify({ id: 't', client: 'c', serial: 1 }));
    askAll((agent) => ({ type: 'task', agent, task: 't', payload, ttlMs: 10_000 }));
    askAll((agent) => ({ type: 'delete', agent }));
    world.runFor(1_000);
  };
  const kept = () => ({
    instances: queryObjects(Instance, { format: 'count' }),
    records: recordsOf(cluster),
  });
  wave('a');
  const before = kept();
  wave('b');
  wave('a');
  expect(kept()).toEqual(before);
  expect(before.records).toEqual([]);
  cluster.finish();
});

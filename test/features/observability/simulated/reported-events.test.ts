import { expect, test } from 'vitest';
import { Cluster } from '../../../sim/cluster.ts';

test('every node knows why an agent failed, even if its host has died since', () => {
  const cluster = new Cluster('why it failed', { nodes: 3 }, { agents: 1 }).begin();
  const { world } = cluster;
  const host = cluster.hostOf('counter');
  const others = world.nodes.filter((node) => node !== host);
  const told = (node: string) =>
    (world.reports.get(node) ?? []).filter(({ index, kind }) => index > 0 && kind === 'agentFailed');
  const [instance] = world.instances();
  world.host(host).failAgent('counter', instance?.epoch ?? 0, 'it ran out of memory');
  world.runUntil(() => others.every((node) => told(node).length > 0), 5_000, 'the news of the failure');
  world.crash(host, 'noticed');
  for (const node of others) {
    expect(told(node)).toHaveLength(1);
    expect(told(node)[0]).toMatchObject({
      text: `counter failed on ${host}: it ran out of memory`,
      details: { agent: 'counter', reason: 'it ran out of memory', seenBy: host },
    });
  }
  cluster.finish();
});

import { expect, test } from 'vitest';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { Cluster } from '../../cluster.ts';

test('the webhook gets every event in order through crashes, partitions and snapshots', () => {
  const settings = { webhookLevel: 'info', compactEntries: 8, keptEntries: 1 } as const;
  const cluster = new Cluster('webhook', { nodes: 3, settings }, { agents: 2 }).begin();
  const { world } = cluster;
  const read = new Set<number>();
  world.watch({
    answered: (_node, _request, { type }, outcome) => {
      if (type !== 'webhookNext' || !outcome.ok) return;
      for (const { index } of (outcome.result as Results['webhookNext']).events) read.add(index);
    },
  });
  for (let round = 0; round < 6; round++) {
    const { leader, term } = cluster;
    const victims = round === 4 ? world.nodes : [leader];
    if (round % 2 === 1) world.partition([victims, world.nodes.filter((node) => node !== leader)]);
    else for (const node of victims) world.crash(node, 'noticed');
    world.runFor(2_000);
    if (round % 2 === 1) world.heal();
    else for (const node of victims) world.restart(node);
    world.runUntil(() => cluster.term > term, 30_000, 'another leader');
    cluster.settle();
  }
  // `eventually-notified` compares what the receiver got with the events of the log.
  cluster.finish();
  expect(read.size).toBeGreaterThan(40);
});

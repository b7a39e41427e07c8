import { expect, test } from 'vitest';
import type { Report } from '../../../../node/core/interface/effect.ts';
import type { Results } from '../../../../node/core/interface/operation.ts';
import { Random } from '../../../../sim/engine/random.ts';
import { Cluster } from '../../cluster.ts';

test('the webhook gets every event in order through crashes, partitions and snapshots', () => {
  const settings = { webhookLevel: 'info', compactEntries: 8, keptEntries: 1 } as const;
  const cluster = new Cluster('webhook', { nodes: 3, settings }, { agents: 2 }).begin();
  const { world } = cluster;
  const random = new Random('webhook');
  const happened = new Map<number, Report>();
  const delivered = new Map<number, Report>();
  const noteEvents = (): void => {
    for (const reports of world.reports.values()) for (const one of reports) happened.set(one.index, one);
  };
  /** Delivers a few events as the leader's sender does. The fault that follows may meet the record of that progress. */
  const send = (countMax: number): number => {
    const outcome = cluster.ask(cluster.leader, { type: 'webhookNext', through: 0, isGivenUp: false });
    if (!outcome.ok) return 1;
    const events = (outcome.result as Results['webhookNext']).events.slice(0, countMax);
    for (const event of events) delivered.set(event.index, event);
    world.request(cluster.leader, { type: 'webhookNext', through: events.at(-1)?.index ?? 0, isGivenUp: false });
    world.runFor(random.below(6));
    return events.length;
  };
  for (let round = 0; round < 6; round++) {
    send(3);
    noteEvents();
    const { leader, term } = cluster;
    const victims = round === 4 ? world.nodes : [leader];
    if (round % 2 === 1) world.partition([victims, world.nodes.filter((node) => node !== leader)]);
    else for (const node of victims) world.crash(node, 'noticed');
    world.runFor(2_000);
    noteEvents();
    if (round % 2 === 1) world.heal();
    else for (const node of victims) world.restart(node);
    world.runUntil(() => cluster.term > term, 30_000, 'another leader');
    cluster.settle();
  }
  while (send(100) > 0);
  noteEvents();

  const [first] = delivered.values();
  expect(first?.kind).toBe('webhookChanged');
  const wanted = [...happened.values()].filter(({ index }) => index >= (first?.index ?? 0));
  const brief = ({ index, kind }: Report): string => `${index} ${kind}`;
  expect([...delivered.values()].map(brief)).toEqual(wanted.sort((a, b) => a.index - b.index).map(brief));
  expect(delivered.size).toBeGreaterThan(40);
  cluster.finish();
});

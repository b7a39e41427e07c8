import { expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

test('an agent goes on when only its host, which leads, cannot reach the other replica', () => {
  const cluster = new Cluster('silent holder', {}, { agents: 1, holders: 2 }).begin();
  const { leader, world, simulation } = cluster;
  if (cluster.hostOf('counter') !== leader) {
    expect(cluster.ask(leader, { type: 'migrate', agent: 'counter', target: leader }).ok).toBe(true);
    cluster.settle();
  }
  expect(cluster.hostOf('counter')).toBe(leader);
  const holders = simulation.ledger.agents.get('counter')?.active?.holders ?? [];
  const other = holders.find((node) => node !== leader) ?? '';
  const cuts = [world.cut(leader, other), world.cut(other, leader)];
  world.runFor(1_000);
  cluster.progress(5, 20_000);
  expect(cluster.leader).toBe(leader);
  expect(simulation.ledger.agents.get('counter')?.active?.holders).not.toContain(other);
  for (const cut of cuts) world.mend(cut);
  cluster.finish();
});

test('an agent goes on although only the leader reaches the node that has its state', () => {
  const cluster = new Cluster('lonely holder', { nodes: 5 }, { agents: 1, holders: 2 }).begin();
  const { world, simulation } = cluster;
  const placement = () => simulation.ledger.agents.get('counter')?.placement ?? { host: '', holders: [] };
  const node = (...others: string[]): string => world.nodes.find((one) => !others.includes(one)) ?? '';
  // Neither the host nor the other replica leads.
  if (placement().host === cluster.leader)
    cluster.ask(cluster.leader, { type: 'migrate', agent: 'counter', target: node(cluster.leader) });
  cluster.settle();
  const { host, holders } = placement();
  const leader = node(...holders);
  cluster.ask(cluster.leader, { type: 'lead', node: leader });
  world.runUntil(() => cluster.leader === leader, 10_000, 'the new leader');
  const other = holders.find((replica) => replica !== host) ?? '';
  const strangers = world.nodes.filter((one) => ![host, other, leader].includes(one));
  const cuts = strangers.flatMap((one) => [world.cut(one, other), world.cut(other, one)]);
  world.crash(host);
  cluster.progress(5, 30_000);
  expect([...placement().holders].sort()).toEqual([other, leader].sort());
  for (const cut of cuts) world.mend(cut);
  world.restart(host);
  cluster.finish();
});

test('an agent goes on elsewhere when the two replicas that are left cannot reach each other', () => {
  const cluster = new Cluster('holders apart', { nodes: 5 }, { agents: 1, holders: 3 }).begin();
  const { world, simulation } = cluster;
  const holders = (): readonly string[] => simulation.ledger.agents.get('counter')?.active?.holders ?? [];
  const host = cluster.hostOf('counter');
  const [one = '', other = ''] = holders().filter((node) => node !== host);
  const cuts = [world.cut(one, other), world.cut(other, one)];
  world.crash(host);
  cluster.progress(5, 60_000);
  expect(holders()).not.toEqual(expect.arrayContaining([one, other]));
  for (const cut of cuts) world.mend(cut);
  world.restart(host);
  cluster.finish();
});

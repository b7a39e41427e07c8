import { describe, expect, it, test } from 'vitest';
import { Random } from '../../../../sim/engine/random.ts';
import { expectNoGrowth } from '../../../../sim/invariants/quiet.ts';
import { deathsKnownMs, idleCostOf } from '../../../../sim/run/large-cluster.ts';
import { Cluster } from '../../cluster.ts';

/** Larger clusters on demand: 1,000 nodes take many minutes. */
const count = Number(process.env['SIM_NODES'] ?? 40);

test('an idle node costs the same in a cluster of 5, 25 and 100', () => {
  const small = idleCostOf(5);
  for (const nodes of [25, 100]) expectNoGrowth(small, idleCostOf(nodes));
});

test('under the profile busy, whose load reports travel by digests, an idle node of 80 costs the same as one of 20', () => {
  expectNoGrowth(idleCostOf(20, 'busy'), idleCostOf(80, 'busy'));
});

test.each([
  [64, 'keeps', true],
  [8, 'replaces', false],
])('after a deployment of %i agents, a cluster of 10 %s a leader that stands still for 1.8 s', (agents, _, keeps) => {
  const cluster = new Cluster('deployment', { nodes: 10 }, { agents: 1 }).begin();
  const { world, leader, term } = cluster;
  const needs = { strategy: 'least_loaded', capabilities: [], holders: 3 };
  world.request(leader, { type: 'deploy', agentType: 'burst', source: 'counter', count: agents, ...needs });
  world.runFor(300);
  world.pause(leader);
  world.runFor(1_800);
  world.resume(leader);
  world.runFor(3_000);
  expect(cluster.term === term).toBe(keeps);
});

test('all nodes of 40 learn of a death at once if the connections close, and soon if the node falls silent', () => {
  expect(Math.max(...deathsKnownMs(40, 5, 'noticed'))).toBeLessThan(1_000);
  expect(Math.max(...deathsKnownMs(40, 5, 'silent'))).toBeLessThan(5_000);
});

describe(`a cluster of ${count}`, () => {
  // A client waits 3 s at each node that is cut off. With few of them, their progress would be a matter of luck.
  const start = count > 100 ? { expect: 5, startSpreadMs: 10 * count } : { startSpreadMs: 3_000 };
  const cluster = new Cluster('size', { nodes: count, sites: 3, ...start }, { clients: 6 });
  const { world, simulation } = cluster;
  const random = new Random('size');
  const deaths = (): number => [...world.reports.values()].flat().filter(({ kind }) => kind === 'memberDead').length;

  /** Half of the nodes, chosen so that every agent and the log keep a majority. */
  function half(): string[] {
    const voters = [...simulation.ledger.voters];
    const holders = [...simulation.ledger.agents.values()].flatMap(({ active }) => (active ? [active.holders] : []));
    const chosen = new Set<string>();
    const mayGo = (node: string): boolean =>
      [voters, ...holders].every((group) => {
        const gone = group.filter((one) => one === node || chosen.has(one)).length;
        return !group.includes(node) || 2 * gone < group.length;
      });
    for (const node of world.nodes) if (chosen.size < count / 2 && mayGo(node)) chosen.add(node);
    return [...chosen];
  }

  it('keeps its leader and all members while links flap', () => {
    cluster.begin();
    const { term } = cluster;
    const before = deaths();
    for (let turn = 0; turn < 30; turn++) {
      const [one, other] = [random.pick(world.nodes), random.pick(world.nodes)];
      const cut = world.cut(one, other);
      const back = world.cut(other, one);
      world.runFor(random.between(200, 1_500));
      for (const each of [cut, back]) world.mend(each);
    }
    cluster.settle();
    expect([cluster.term, deaths() - before]).toEqual([term, 0]);
  });

  it('goes on when half of the nodes are gone at once, and takes them back', () => {
    const gone = half();
    expect(gone).toHaveLength(count / 2);
    for (const [at, node] of gone.entries()) world.crash(node, at % 2 === 0 ? 'noticed' : 'silent');
    cluster.progress(20, 30_000);
    cluster.settle(60_000);
    for (const node of gone) world.restart(node);
    cluster.settle(60_000);
  });

  it('goes on without half of the nodes that are cut off, and takes them back', () => {
    const cut = world.partition([half()]);
    cluster.progress(20, 30_000);
    world.runFor(10_000);
    world.mend(cut);
    cluster.settle(60_000);
  });

  it('goes on without the site of its leader, and takes it back', () => {
    const siteOf = (node: string): string => world.host(node).profile.site;
    const site = siteOf(cluster.leader);
    const cut = world.partition([world.nodes.filter((node) => siteOf(node) === site)]);
    cluster.progress(20, 30_000);
    world.runFor(10_000);
    expect(siteOf(cluster.leader)).not.toBe(site);
    world.mend(cut);
    cluster.settle(60_000);
    cluster.finish();
  });
});

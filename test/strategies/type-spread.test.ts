import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Candidate } from '../../strategies/candidate.ts';
import type { Need } from '../../strategies/need.ts';
import { placeBatch } from '../../strategies/planner/batch.ts';
import { type Ask, Planner } from '../../strategies/planner/planner.ts';
import { planRebalance } from '../../strategies/planner/rebalance.ts';
import { swapBetween } from '../../strategies/planner/swaps.ts';

const researcher: Need = { agentType: 'researcher', capabilities: [] };
const other: Need = { agentType: 'other', capabilities: [] };
const ask = (agent: string, need = researcher, strategy = 'least_loaded'): Ask => ({ agent, need, strategy, turn: 0 });

/** Nodes named `site/machine/node`, each with this number of agents of another type. */
function plannerOf(nodes: Record<string, number>): Planner {
  const planner = new Planner();
  for (const [node, count] of Object.entries(nodes)) {
    const [site = '', machine] = node.split('/');
    const capacity = { cpu: 100, memory: 100 };
    planner.setNode({
      node,
      name: node,
      site,
      machine,
      capabilities: [],
      draining: false,
      agentsMax: 100,
      cpu: 0,
      capacity,
    });
    for (let i = 0; i < count; i++) planner.reserve(`${node} ${i}`, node, other);
  }
  return planner;
}

const threeOf = (planner: Planner, need: Need, strategy?: string) =>
  ['r1', 'r2', 'r3'].map((agent) => planner.place(ask(agent, need, strategy))?.node);
const oneEmpty = { 'eu/a/1': 0, 'eu/b/1': 9, 'eu/c/1': 9 };

describe('the default strategy', () => {
  test('agents of a type go to other nodes, machines and sites before emptier ones, and the choice says why', () => {
    const planner = plannerOf({ 'eu/a/1': 0, 'eu/a/2': 2, 'eu/b/1': 4, 'us/a/1': 6 });
    const choices = ['r1', 'r2', 'r3', 'r4'].map((agent) => planner.place(ask(agent)));
    expect(choices.map((choice) => [choice?.node, choice?.spreading])).toEqual([
      ['eu/a/1', undefined],
      ['us/a/1', 'spreads type researcher: 0 on this node, 1 on eu/a/1'],
      ['eu/b/1', 'spreads type researcher: 0 on this node, 1 on eu/a/1'],
      ['eu/a/2', 'spreads type researcher: 0 on this node, 1 on eu/a/1'],
    ]);
  });

  test.each([
    ['eu/a/2', 'spreads type researcher: 0 on this machine, 1 on the machine of eu/a/2; 9 agents'],
    ['eu/b/1', 'spreads type researcher: 0 on this site, 1 on the site of eu/b/1; 9 agents'],
  ])('the explanation names the level at which the emptier %s lost', (empty, why) => {
    const planner = plannerOf({ 'eu/a/1': 5, [empty]: 0, 'us/a/1': 9 });
    planner.reserve('r1', 'eu/a/1', researcher);
    expect(planner.explain(ask('r2'))?.ranked[0]?.why).toContain(why);
  });

  test('an affinity to the own type, a weight or a packing strategy turns spreading off', () => {
    const near: Need = { ...researcher, affinities: [{ kind: 'type', to: 'researcher', weight: 50 }] };
    expect(new Set(threeOf(plannerOf(oneEmpty), researcher)).size).toBe(3);
    expect(threeOf(plannerOf(oneEmpty), near)).toEqual(Array(3).fill('eu/a/1'));
    expect(threeOf(plannerOf(oneEmpty), researcher, 'least_loaded=1')).toEqual(Array(3).fill('eu/a/1'));
    expect(new Set(threeOf(plannerOf(oneEmpty), researcher, 'resource_optimal')).size).toBe(1);
  });

  test('a batch stays spread when its load is evened out', () => {
    const planner = plannerOf(oneEmpty);
    const asks = ['r1', 'r2', 'r3'].map((agent) => ask(agent));
    expect(placeBatch(planner, asks)).toEqual([]);
    expect(new Set(asks.map(({ agent }) => planner.nodeOf(agent))).size).toBe(3);
  });

  test.each([
    ['least_loaded', 0],
    ['least_loaded=1', 1],
  ])('with %s, %i swaps bring two agents of a type together', (strategy, swaps) => {
    const planner = plannerOf({ 'eu/a/1': 0, 'eu/b/1': 0 });
    const large = ask('r1', { ...researcher, resources: { cpu: 40 } }, strategy);
    const small = ask('x', { ...other, resources: { cpu: 5 } }, strategy);
    planner.reserve('ballast', 'eu/a/1', { ...other, resources: { cpu: 50 } });
    planner.reserve('r2', 'eu/b/1', researcher);
    planner.reserve(large.agent, 'eu/a/1', large.need);
    planner.reserve(small.agent, 'eu/b/1', small.need);
    const look = () => (candidate: Candidate) => [large, small].filter(({ agent }) => candidate.agentIds?.has(agent));
    expect(swapBetween(planner, look, 100)).toBe(swaps);
  });
});

describe('a rebalance', () => {
  const stays = { costS: 0, stays: { why: '', counted: 'must stay' } };

  test.each([
    [false, 1],
    [true, 3],
  ])('with mayCrowd %s an empty node gets %i of three agents of a type', (mayCrowd, count) => {
    const planner = plannerOf({ 'eu/a/1': 0, 'eu/b/1': 9, 'eu/c/1': 9, 'eu/d/1': 9 });
    for (const machine of 'bcd') planner.reserve(`r-${machine}`, `eu/${machine}/1`, researcher);
    const { moves } = planRebalance(planner, (agent) => (agent.startsWith('r-') ? { costS: 0, mayCrowd } : stays));
    expect(moves.map(({ to }) => to)).toEqual(Array(count).fill('eu/a/1'));
  });

  test('an agent passes over the emptiest node for an empty one without its type', () => {
    const planner = plannerOf({ 'eu/a/1': 0, 'eu/b/1': 3, 'eu/c/1': 20 });
    for (const machine of 'ac') planner.reserve(`r-${machine}`, `eu/${machine}/1`, researcher);
    const { moves } = planRebalance(planner, (agent) => (agent === 'r-c' ? { costS: 0 } : stays));
    expect(moves).toMatchObject([{ agent: 'r-c', to: 'eu/b/1' }]);
  });

  /** The pairs of researchers that share a node, a machine and a site, as one number that orders them in this way. */
  function pairsOf(planner: Planner): number {
    const pairs = (depth: number): number => {
      const places = Map.groupBy(planner.candidates(), ({ node }) => node.split('/').slice(0, depth).join());
      const counts = [...places.values()].map((nodes) =>
        nodes.reduce((sum, { byType }) => sum + (byType?.get('researcher') ?? 0), 0),
      );
      return counts.reduce((sum, count) => sum + (count * (count - 1)) / 2, 0);
    };
    return pairs(3) * 1e8 + pairs(2) * 1e4 + pairs(1);
  }

  test('rebalances never bring a type closer together, and come to rest without a cool-down', async () => {
    const names = ['eu', 'us'].flatMap((site) => ['a/1', 'a/2', 'b/1', 'b/2'].map((rest) => `${site}/${rest}`));
    const anyNodes = fc.dictionary(fc.constantFrom(...names), fc.nat(12), { minKeys: 2 });
    await fc.assert(
      fc.property(anyNodes, fc.array(fc.nat(), { maxLength: 12 }), (nodes, picks) => {
        const planner = plannerOf(nodes);
        const ids = Object.keys(nodes);
        for (const [i, pick] of picks.entries())
          planner.reserve(`r-${i}`, ids[pick % ids.length] as string, researcher);
        const costOf = (agent: string) => (agent.startsWith('r-') ? { costS: 0.1 } : stays);
        for (let round = 0, moves = 1; moves > 0; round++) {
          const before = pairsOf(planner);
          moves = planRebalance(planner, costOf).moves.length;
          expect(pairsOf(planner)).toBeLessThanOrEqual(before);
          expect(round).toBeLessThan(10);
        }
      }),
    );
  });
});

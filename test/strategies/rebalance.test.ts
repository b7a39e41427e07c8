import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { leastLoaded, loadAlone } from '../../strategies/least-loaded.ts';
import type { Need } from '../../strategies/need.ts';
import { Planner } from '../../strategies/planner/planner.ts';
import {
  type MoveCost,
  planRebalance,
  type RebalancePlan,
  rebalanceRules,
} from '../../strategies/planner/rebalance.ts';
import { Scales } from '../../strategies/planner/scales.ts';
import type { NodeProfile } from '../../strategies/planner/slot.ts';

const plain: Need = { agentType: 'a', capabilities: [] };
const free = (): MoveCost => ({ costS: 0 });

const profile = (node: string, but: Partial<NodeProfile> = {}): NodeProfile => ({
  node,
  name: node,
  site: 'eu',
  capabilities: [],
  draining: false,
  agentsMax: 1_000,
  cpu: 0,
  ...but,
});

/** This number of agents on each node; agents are named after the node on which they began. */
function plannerOf(
  counts: readonly number[],
  but: (i: number) => Partial<NodeProfile> = () => ({}),
  need = plain,
): Planner {
  const planner = new Planner();
  for (const [i, count] of counts.entries()) {
    planner.setNode(profile(`n${i}`, but(i)));
    for (let agent = 0; agent < count; agent++) planner.reserve(`n${i}/${agent}`, `n${i}`, need);
  }
  return planner;
}

const countsOf = (planner: Planner): number[] => planner.candidates().map(({ agents }) => agents);

/** For equal agents and nodes: to come within a tenth of the mean, from above and from below. */
function fewestMoves(counts: readonly number[]): number {
  const mean = counts.reduce((a, b) => a + b, 0) / counts.length;
  const above = counts.map((count) => Math.max(0, count - Math.max(Math.floor(1.1 * mean), Math.ceil(mean))));
  const below = counts.map((count) => Math.max(0, Math.min(Math.ceil(0.9 * mean), Math.floor(mean)) - count));
  return Math.max(...[above, below].map((each) => each.reduce((a, b) => a + b, 0)));
}

function replay(counts: readonly number[], { moves }: RebalancePlan): number[] {
  const now = new Map(counts.map((count, i) => [`n${i}`, count]));
  for (const { from, to } of moves) {
    now.set(from, (now.get(from) ?? 0) - 1);
    now.set(to, (now.get(to) ?? 0) + 1);
  }
  return [...now.values()];
}

describe('the leading nodes without the barred ones', () => {
  test('the leaders are those of a planner in which the barred nodes are full, and the ranking stays as it was', async () => {
    const nodes = fc.array(fc.record({ count: fc.nat(5), cpu: fc.nat(9), isBarred: fc.boolean() }), { minLength: 1 });
    await fc.assert(
      fc.property(nodes, fc.constantFrom(leastLoaded.name, loadAlone), (all, strategy) => {
        const counts = all.map(({ count }) => count);
        const place = (i: number) => ({ site: `s${i % 2}`, cpu: (all[i]?.cpu ?? 0) / 10 });
        const planner = plannerOf(counts, place);
        const full = plannerOf(counts, (i) => ({ ...place(i), ...(all[i]?.isBarred && { agentsMax: 0 }) }));
        const barred = new Set(all.flatMap(({ isBarred }, i) => (isBarred ? `n${i}` : [])));
        const before = planner.leaders(plain, strategy);
        expect(planner.leaders(plain, strategy, barred)).toEqual(full.leaders(plain, strategy));
        expect(planner.leaders(plain, strategy)).toEqual(before);
      }),
    );
  });

  test('a rebalance does not rank all nodes for each agent with barred nodes', () => {
    const planner = plannerOf([4, 0, 0]);
    const explain = vi.spyOn(planner, 'explain');
    const { moves } = planRebalance(planner, () => ({ costS: 0, barred: new Set(['n1']) }));
    expect([moves.map(({ to }) => to), explain.mock.calls.length]).toEqual([['n2', 'n2'], 0]);
  });
});

describe('a rebalance', () => {
  test('ten nodes that gain five end within a tenth of the mean, with at most 1.2 times the minimum of moves', async () => {
    const counts = fc.array(fc.integer({ min: 95, max: 105 }), { minLength: 10, maxLength: 10 });
    await fc.assert(
      fc.property(counts, (ten) => {
        const before = [...ten, 0, 0, 0, 0, 0];
        const planner = plannerOf(before);
        const plan = planRebalance(planner, free);
        const after = replay(before, plan);
        expect([...countsOf(planner)].sort()).toEqual([...after].sort());
        const mean = after.reduce((a, b) => a + b, 0) / 15;
        for (const count of after) expect(Math.abs(count - mean)).toBeLessThanOrEqual(0.1 * mean + 1e-9);
        expect(plan.moves.length).toBeLessThanOrEqual(1.2 * fewestMoves(before));
        expect(plan.end).toBe('even');
      }),
    );
  });

  test('a rebalance moves no agent twice or to an unsuitable node, is deterministic, and then has nothing to do', async () => {
    const nodes = fc.array(
      fc.record({
        count: fc.nat(30),
        agentsMax: fc.integer({ min: 30, max: 60 }),
        memory: fc.integer({ min: 300, max: 900 }),
        site: fc.constantFrom('eu', 'us'),
        draining: fc.boolean(),
      }),
      { minLength: 1, maxLength: 8 },
    );
    const need = fc.record({
      agentType: fc.constant('a'),
      capabilities: fc.constant([]),
      resources: fc.record({ memory: fc.integer({ min: 1, max: 10 }) }),
      perNodeMax: fc.option(fc.integer({ min: 5, max: 40 }), { nil: undefined }),
    });
    await fc.assert(
      fc.property(nodes, need, (each, wanted) => {
        const but = (i: number): Partial<NodeProfile> => {
          const { agentsMax = 0, memory = 0, site = '', draining = false } = each[i] ?? {};
          return { agentsMax, site, draining, capacity: { memory } };
        };
        const counts = each.map(({ count }) => count);
        const [one, other] = [plannerOf(counts, but, wanted), plannerOf(counts, but, wanted)];
        const fullest = (): number => new Scales(one.candidates()).evenness().most;
        const before = fullest();
        const plan = planRebalance(one, free);
        expect(planRebalance(other, free)).toEqual(plan);
        expect(new Set(plan.moves.map(({ agent }) => agent)).size).toBe(plan.moves.length);
        for (const [i, node] of one.candidates().entries()) {
          const gained = plan.moves.some(({ to }) => to === node.node);
          if (gained) expect(node.draining).toBe(false);
          if (gained) expect(node.agents).toBeLessThanOrEqual(Math.min(node.agentsMax, wanted.perNodeMax ?? 1_000));
          if (gained) expect(node.used?.memory ?? 0).toBeLessThanOrEqual(each[i]?.memory ?? 0);
        }
        expect(fullest()).toBeLessThanOrEqual(before + 1e-9);
        // A moved agent may return only after its cool-down; even without that there is nothing to gain.
        if (plan.end === 'even') expect(planRebalance(one, free).moves).toEqual([]);
      }),
    );
  });

  test('a rebalance begins above its threshold, and continues below it until the end', () => {
    expect(planRebalance(plannerOf([115, 85, 100]), free).moves).toEqual([]);
    const far = plannerOf([125, 75, 100]);
    expect(planRebalance(far, free).moves.length).toBe(15);
    expect(countsOf(far)).toEqual([110, 90, 100]);
  });

  test('a rebalance moves large agents first, because fewer moves are needed', () => {
    const planner = new Planner();
    const of = (memory: number): Need => ({ agentType: 'a', capabilities: [], resources: { memory } });
    for (const node of ['n0', 'n1']) planner.setNode(profile(node, { capacity: { memory: 1_000 } }));
    for (let i = 0; i < 10; i++) planner.reserve(`small-${i}`, 'n0', of(10));
    for (let i = 0; i < 4; i++) planner.reserve(`large-${i}`, 'n0', of(100));
    const moved = planRebalance(planner, free).moves.map(({ agent }) => agent);
    expect(moved).toEqual(['large-0', 'large-1', 'small-0', 'small-1', 'small-2']);
  });

  test('a rebalance makes only moves that gain more than they cost, and leaves recently moved agents alone', () => {
    const costs = new Map<string, MoveCost>();
    for (let i = 0; i < 100; i++) costs.set(`n0/${i}`, { costS: i < 50 ? 1_000 : 0 });
    for (let i = 50; i < 90; i++) costs.set(`n0/${i}`, { costS: 0, stays: { why: '', counted: 'moved lately' } });
    const plan = planRebalance(plannerOf([100, 0]), (agent) => costs.get(agent) ?? free());
    expect(plan.moves.map(({ agent }) => Number(agent.slice(3))).every((i) => i >= 90)).toBe(true);
    expect(plan.moves.length).toBe(10);
    expect(plan.end).toBe('nothing_gains');
    expect(plan.stays).toBe('no agent moves: 50 would cost more than they gain, 40 moved lately');
  });

  test('a rebalance plans no more moves than it may', () => {
    const { moves, end } = planRebalance(plannerOf([100, 0]), free, { ...rebalanceRules, movesMax: 7 });
    expect([moves.length, end]).toEqual([7, 'moves_max']);
  });

  test('a rebalance reports agents that fit nowhere else', () => {
    const planner = plannerOf([100, 0], (i) => ({ capabilities: i === 0 ? ['gpu'] : [] }), {
      ...plain,
      capabilities: ['gpu'],
    });
    const stays = 'no agent moves: 100 would not improve the balance';
    expect(planRebalance(planner, free)).toMatchObject({ moves: [], end: 'nothing_gains', stays });
  });

  test('a rebalance respects the spread of a type over sites', () => {
    const spread: Need = { ...plain, spread: { skewMax: 1 } };
    const planner = plannerOf([20, 20, 0], (i) => ({ site: i === 1 ? 'us' : 'eu' }), spread);
    expect(planRebalance(planner, free).moves.map(({ from, to }) => `${from} ${to}`)).toEqual(
      Array.from({ length: 10 }, () => 'n0 n2'),
    );
  });
});

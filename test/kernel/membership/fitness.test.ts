import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { fitness } from '../../../node/kernel/membership/fitness.ts';
import { Cluster } from '../../sim/cluster.ts';

describe('fitness to lead', () => {
  it('a calm node with all connections is fully fit, a late or isolated one not at all', () => {
    expect(fitness({ cpu: 0.2, loopDelayMs: 3, reach: 1 })).toBe(1);
    expect(fitness({ cpu: 0.2, loopDelayMs: 300, reach: 1 })).toBe(0);
    expect(fitness({ cpu: 2, loopDelayMs: 3, reach: 1 })).toBe(0);
    expect(fitness({ cpu: 0.2, loopDelayMs: 3, reach: 0 })).toBe(0);
  });

  it('fitness never grows with load, never falls with connections, and stays between 0 and 1', async () => {
    const condition = fc.record({
      cpu: fc.double({ min: 0, max: 4, noNaN: true }),
      loopDelayMs: fc.double({ min: 0, max: 1_000, noNaN: true }),
      reach: fc.double({ min: 0, max: 1, noNaN: true }),
    });
    await fc.assert(
      fc.property(condition, fc.double({ min: 0, max: 1, noNaN: true }), (one, more) => {
        const value = fitness(one);
        expect(value).toBeGreaterThanOrEqual(0);
        expect(value).toBeLessThanOrEqual(1);
        expect(fitness({ ...one, cpu: one.cpu + more })).toBeLessThanOrEqual(value);
        expect(fitness({ ...one, loopDelayMs: one.loopDelayMs + more * 100 })).toBeLessThanOrEqual(value);
        expect(fitness({ ...one, reach: Math.min(1, one.reach + more) })).toBeGreaterThanOrEqual(value);
      }),
    );
  });

  it('leadership moves away from a node that is overloaded for long, without loss of work', () => {
    const cluster = new Cluster('overloaded', { agentsMax: 100 }).begin();
    const { leader, world } = cluster;
    world.host(leader).serviceMs = 8;
    world.runUntil(() => cluster.leader !== leader, 20_000, 'another leader');
    const { term } = cluster;
    world.host(leader).serviceMs = 0;
    world.runFor(10_000);
    expect(cluster.term, 'it stays there').toBe(term);
    const elected = world.reports.get(leader)?.findLast(({ kind }) => kind === 'leaderElected');
    expect(elected?.details.reason).toMatch(/^leadership transferred: n1 runs \d+ ms late$/);
    cluster.simulation.judge();
  });

  it('leadership stays on an overloaded machine if all voters are there', () => {
    const cluster = new Cluster('overloaded', { agentsMax: 100, perMachine: 5 }).begin();
    const { leader, term, world } = cluster;
    world.host(leader).serviceMs = 8;
    world.runFor(20_000);
    expect([cluster.leader, cluster.term]).toEqual([leader, term]);
    cluster.simulation.judge();
  });
});

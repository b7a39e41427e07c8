import { describe, expect, test } from 'vitest';
import { marksOfConsensus } from '../../../sim/consensus/marks.ts';
import { drawConsensusPlan } from '../../../sim/consensus/plan.ts';
import { ConsensusSimulation } from '../../../sim/consensus/simulation.ts';
import { calmPlan, type Plan, type Wishes } from '../../../sim/faults/plan.ts';
import { Marks } from '../../../sim/marks/marks.ts';

const churn = {
  termMsMax: 200,
  returnChance: 0.7,
  lateChance: 0.8,
  changeChance: 0.5,
  crashChance: 0.03,
  burstMax: 10,
};
const plan: Plan = calmPlan('churn', {
  alone: 'consensus',
  faultsMs: 15_000,
  pressure: {
    underWayMax: 1,
    options: { heartbeatIntervalMs: 50, electionTimeoutMsMin: 150, electionTimeoutMsMax: 300 },
    churn,
  },
});

describe('churn', () => {
  test('leaders return and get replies of their earlier terms, and the cluster recovers', () => {
    const simulation = new ConsensusSimulation(plan);
    const marks = new Marks(simulation.world, marksOfConsensus);
    simulation.world.watch(marks);
    const { ok, violation, counts } = simulation.verdict();
    expect(ok, violation?.what).toBe(true);
    expect(counts['terms']).toBeGreaterThan(15);
    for (const mark of ['leader-returned', 'reply-reached-a-later-term', 'log-tail-cut']) {
      expect(marks.hit.get(mark), mark).toBeGreaterThan(2);
    }
  });

  test('a message arrives late, but at most once and never after its sender has ended', () => {
    const simulation = new ConsensusSimulation(plan);
    const { world } = simulation;
    const underWay = new Map<string, number>();
    const endedMs = new Map<string, number>();
    let lateCount = 0;
    world.watch({
      sent(from, _cluster, { type, body }, to) {
        if (type === 'appendRequest' && body.round > 0)
          underWay.set(`${from} ${to} ${body.term} ${body.round}`, world.nowMs);
      },
      ended: (node) => void endedMs.set(node, world.nowMs),
      happened(to, event) {
        if (event.type !== 'message' || event.message.type !== 'appendRequest' || event.message.body.round === 0)
          return;
        const key = `${event.from} ${to} ${event.message.body.term} ${event.message.body.round}`;
        const sentMs = underWay.get(key) ?? Number.NaN;
        expect(underWay.delete(key), key).toBe(true);
        const lastEndMs = endedMs.get(event.from) ?? 0;
        // A message that was on the wire still arrives.
        if (lastEndMs > sentMs) expect(world.nowMs - lastEndMs, key).toBeLessThan(20);
        if (world.nowMs - sentMs > 500) lateCount += 1;
      },
    });
    simulation.begin();
    world.runFor(plan.faultsMs);
    expect(lateCount).toBeGreaterThan(10);
  });

  test('about half of the plans have churn, unless the user chooses the faults', () => {
    const countWith = (wishes: Wishes): number =>
      Array.from({ length: 40 }, (_, seed) => drawConsensusPlan(String(seed), wishes)).filter(
        ({ pressure }) => pressure?.churn,
      ).length;
    expect(countWith({})).toBeGreaterThan(10);
    expect(countWith({})).toBeLessThan(30);
    expect(countWith({ faults: ['crash', 'partition'] })).toBe(0);
  });
});

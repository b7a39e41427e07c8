import { describe, expect, test } from 'vitest';
import type { Plan } from '../../../sim/faults/plan.ts';
import { shrink } from '../../../sim/run/shrink.ts';
import { drawPlan } from '../../../sim/workloads/all.ts';

const limits = { runsMax: 1_000, mayGoOn: () => true };
const large = (): Plan => drawPlan('large', { nodes: 7, minutes: 3, everything: true });

describe('shrinking a failed run', () => {
  test('shrinking leaves only what the violation needs', () => {
    const plan = large();
    const needed = plan.strikes.filter(({ kind }) => kind === 'crash' || kind === 'pause').slice(2, 5);
    const fails = (candidate: Plan): boolean =>
      needed.every((strike) => candidate.strikes.includes(strike)) && candidate.nodes >= 4;
    const { plan: small } = shrink(plan, fails, limits);
    expect(small.strikes).toEqual(needed);
    expect(small.nodes).toBe(4);
    expect(small.workload).toMatchObject({ agents: 1, clients: 1 });
    expect(small.network).toEqual({});
    expect(small.clockDriftMax).toBe(0);
    expect(small.faultsMs).toBeLessThan(plan.faultsMs);
  });

  test('shrinking returns the original plan if nothing smaller fails', () => {
    const plan = large();
    expect(shrink(plan, () => false, limits).plan).toBe(plan);
  });

  test('shrinking ends by itself when nothing can be smaller', () => {
    expect(shrink(large(), () => true, limits).runs).toBeLessThan(limits.runsMax);
  });

  test('shrinking ends after its number of runs, and when the time is over', () => {
    expect(shrink(large(), () => true, { ...limits, runsMax: 5 }).runs).toBe(5);
    let runs = 0;
    shrink(large(), () => ++runs > 0, { ...limits, mayGoOn: () => runs < 3 });
    expect(runs).toBe(3);
  });
});

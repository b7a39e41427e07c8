import { expect, test } from 'vitest';
import { calmPlan } from '../../../sim/faults/plan.ts';
import { NodeInputs } from '../../../sim/run/speed.ts';
import { runPlan, Simulation } from '../../../sim/workloads/all.ts';

test('recording changes no run, and the nodes alone do the same work again', () => {
  const plan = calmPlan('inputs', { nodes: 3, workload: { agents: 1, clients: 1, thinkMsMax: 1_000 } });
  const simulation = new Simulation(plan);
  const inputs = new NodeInputs(simulation);
  expect(simulation.verdict()).toMatchObject({ ok: true, hash: runPlan(plan).hash });
  expect(inputs.effects).toBeGreaterThan(500);
  expect(inputs.replay()).toBe(inputs.effects);
});

import { expect, test } from 'vitest';
import type { Plan } from '../../../../sim/faults/plan.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import { readReplay, replayText } from '../../../../sim/run/replay.ts';
import { runPlan, Simulation } from '../../../../sim/workloads/all.ts';
import { drawFlowsPlan } from '../../../../sim/workloads/flows/plan.ts';
import { flowsCode } from './flows-code.ts';

const code = await flowsCode();

test('a run with flows has crashes, retries, reused answers and a restore, and its replay file repeats it', () => {
  const drawn = drawFlowsPlan('replayed', { nodes: 1, minutes: 0.1, faults: [] });
  const often = { agents: 1, users: 6, cancelChance: 0.5, crashEveryMs: 500, keepMs: 1, newNodes: 3 };
  const plan = { ...drawn, faultsFromStart: false, flows: { ...drawn.flows, ...often } } as Plan;
  const simulation = new Simulation(plan, { flowsCode: code });
  // The command line watches every run like this.
  simulation.world.watch(new Marks(simulation.world));
  const { violation, hash, steps, counts } = simulation.verdict();
  expect(violation).toBeUndefined();
  for (const what of ['runs', 'executorCrashes', 'retries', 'answersReused', 'forgotten', 'restoredRuns'])
    expect(counts[what], what).toBeGreaterThan(0);
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash, steps, footprints: '' });
  expect(runPlan(readReplay(text, { version: '1', hash: 'p' }, false).plan, { flowsCode: code }).hash).toBe(hash);
});

test('the replay file of a plan with limits of the journal is read back', () => {
  const limits = { runBytesMax: 3, operationsMax: 4 };
  const drawn = drawFlowsPlan('1');
  const plan = { ...drawn, flows: { ...drawn.flows!, limits } };
  const text = replayText({ version: '1', program: 'p', plan, modules: {}, hash: '', steps: 0, footprints: '' });
  expect(readReplay(text, { version: '1', hash: 'p' }, false).plan).toEqual(plan);
});

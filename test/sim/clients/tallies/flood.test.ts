import { expect, test } from 'vitest';
import { keys } from '../../../../node/core/log/records.ts';
import { taskLimits } from '../../../../node/core/model/task-limits.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import { calmPlan, drawPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/run/simulation.ts';

const flood = { atMs: 1_000, underWayMax: taskLimits.agentQueueMax + 200, paddingBytes: 0 };

test('a flood fills the queue of its agent, and makes every holder forget the results from before it', () => {
  const tallies = { merging: 1, plain: 0, clients: 1, holders: 3, thinkMsMax: 200, flood };
  const workload = { agents: 1, clients: 1 };
  const errors = new Set<string>();
  const observer: Observer = {
    answered: (_node, _request, _operation, outcome) => void (outcome.ok || errors.add(outcome.error.code)),
  };
  const simulation = new Simulation(calmPlan('flood', { nodes: 3, faultsMs: 3_000, tallies, workload }), [observer]);
  simulation.run();
  expect(errors).toContain('backlogFull');
  const { world } = simulation;
  for (const node of world.nodes) {
    const { disk } = world.host(node);
    expect(disk.keys('result/tally/')).toHaveLength(taskLimits.resultsMax);
    expect(disk.read(keys.result('tally', 1))).toBeUndefined();
  }
});

test('few runs have a time for a flood, and none has a flood if its faults are chosen', () => {
  const timed = Array.from({ length: 1_000 }, (_, seed) => drawPlan(String(seed)).tallies?.flood?.atMs ?? []).flat();
  expect(timed.length).toBeGreaterThan(0);
  expect(timed.length).toBeLessThan(20);
  expect(drawPlan('1', { faults: ['partition'] }).tallies?.flood).toBeUndefined();
});

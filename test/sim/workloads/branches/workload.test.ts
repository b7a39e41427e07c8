import { expect, test } from 'vitest';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';

test('a branch that returns after results of its agent have expired becomes a fork', () => {
  const tallies = { merging: 1, plain: 0, clients: 0, holders: 3, thinkMsMax: 1_000, isSplitAtEnd: true };
  const settings = { agentQueueMax: 4, chosenIdsKeptMs: 2_000 };
  const missing = new Set(['branch-outlasted-the-results']);
  for (let seed = 0; seed < 20 && missing.size > 0; seed++) {
    const workload = { agents: 1, clients: 0 };
    const simulation = new Simulation(calmPlan(`staggered ${seed}`, { tallies, settings, workload }));
    const marks = new Marks(simulation.world);
    simulation.world.watch(marks);
    simulation.run();
    for (const mark of marks.hit.keys()) missing.delete(mark);
  }
  expect([...missing]).toEqual([]);
});

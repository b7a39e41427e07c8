import { expect, test } from 'vitest';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';

test('after a staggered return no part of a branch becomes a fork for lack of results', () => {
  const tallies = { merging: 1, plain: 0, clients: 0, holders: 3, thinkMsMax: 1_000, isSplitAtEnd: true };
  const settings = { agentQueueMax: 4, chosenIdsKeptMs: 2_000 };
  const outcomes = new Set<unknown>();
  for (let seed = 0; seed < 5; seed++) {
    const workload = { agents: 1, clients: 0 };
    const simulation = new Simulation(calmPlan(`staggered ${seed}`, { tallies, settings, workload }));
    simulation.world.watch({
      reported: (_node, { kind, details }) => void (kind === 'branchEnded' && outcomes.add(details['outcome'])),
    });
    simulation.run();
  }
  expect(outcomes).toContain('merged');
  expect(outcomes).not.toContain('forked');
});

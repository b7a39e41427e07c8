import { expect, test } from 'vitest';
import { type AutonomousClients, expectAutonomy } from '../../../sim/checkers/eventually-autonomous.ts';
import type { Tallies } from '../../../sim/clients/tallies/tallies.ts';
import { calmPlan } from '../../../sim/faults/plan.ts';
import { Simulation } from '../../../sim/run/simulation.ts';

function cutOff(autonomyAfterMs: number, clientsOf = (tallies: Tallies): AutonomousClients => tallies): void {
  const tallies = { merging: 1, plain: 0, clients: 1, holders: 3, thinkMsMax: 1_000 };
  const workload = { agents: 1, clients: 1 };
  const simulation = new Simulation(calmPlan('alone', { nodes: 3, tallies, workload, settings: { autonomyAfterMs } }));
  simulation.begin();
  expectAutonomy(simulation.world, simulation.losses, clientsOf(simulation.tallies as Tallies), 8_000);
}

test('a node that is cut off and begins no branch in time is a violation', () => {
  expect(() => cutOff(2_000)).not.toThrow();
  expect(() => cutOff(60_000)).toThrow('that a branch of tally answers');
});

test('the answer of a branch to another client counts when the probe gets none', () => {
  const starved = (tallies: Tallies): AutonomousClients => ({
    agents: tallies.agents,
    set entryNodes(nodes: readonly string[] | undefined) {
      tallies.entryNodes = nodes;
    },
    probe: () => {},
  });
  expect(() => cutOff(2_000, starved)).not.toThrow();
});

import { expect, test } from 'vitest';
import type { UpgradeSettings } from '../../../../sim/clients/upgrade/rolling-upgrades.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import type { Strike } from '../../../../sim/faults/strike.ts';
import { Simulation } from '../../../../sim/run/simulation.ts';

/** Runs with all checkers, those of acknowledged tasks included. Returns what the log said about programs. */
function roll(upgrades: UpgradeSettings, strikes: Strike[] = []) {
  const workload = { agents: 2, clients: 2, thinkMsMin: 200, thinkMsMax: 600 };
  const simulation = new Simulation(calmPlan('rolling', { nodes: 3, faultsMs: 20_000, workload, upgrades, strikes }));
  const refusals: string[] = [];
  const versions = new Set<unknown>();
  simulation.world.watch({
    answered: (_node, _request, _operation, outcome) => void (outcome.ok || refusals.push(outcome.error.message)),
    reported: (_node, { kind, details }) => void (kind === 'logVersionRaised' && versions.add(details['version'])),
  });
  simulation.run();
  return { ...simulation.upgrades?.counts, refusals: refusals.join('\n'), versions: [...versions] };
}

test('nodes go to a newer program and back while no feature has raised the version of the log', () => {
  const { upgraded, takenBack, versions } = roll({ from: 1, patienceMs: 5_000, turnChance: 0, featureEveryMsMax: 1e9 });
  expect(upgraded).toBeGreaterThanOrEqual(3);
  expect(takenBack).toBeGreaterThanOrEqual(3);
  expect(versions).toEqual([]);
});

test('features are refused until the last node is upgraded, also when nodes crash meanwhile', () => {
  const strikes = [1, 2].map((draw): Strike => ({ atMs: 700 * draw, kind: 'crash', lastsMs: 500, draw }));
  const { refusals, versions } = roll({ from: 1, patienceMs: 2_000, turnChance: 0, featureEveryMsMax: 100 }, strikes);
  expect(refusals).toMatch(/needs a program of log version \d, so upgrade n\d/);
  expect(versions).toContain(4);
});

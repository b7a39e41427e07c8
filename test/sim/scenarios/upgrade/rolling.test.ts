import { expect, test } from 'vitest';
import { logVersion } from '../../../../node/kernel/model/settings.ts';
import type { Strike } from '../../../../sim/faults/catalog.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { type UpgradeSettings, upgradeWorkload } from '../../../../sim/workloads/upgrade/workload.ts';

/** Runs with all checkers, those of acknowledged tasks included. Returns what the log said about programs. */
function roll(upgrades: UpgradeSettings, strikes: Strike[] = []) {
  const workload = { agents: 2, clients: 2, thinkMsMin: 200, thinkMsMax: 600 };
  const simulation = new Simulation(calmPlan('rolling', { nodes: 3, faultsMs: 20_000, workload, upgrades, strikes }));
  const versions = new Set<unknown>();
  simulation.world.watch({
    reported: (_node, { kind, details }) => void (kind === 'logVersionRaised' && versions.add(details['version'])),
  });
  simulation.run();
  return { ...simulation.of(upgradeWorkload)?.upgrades?.counts, versions: [...versions] };
}

test('nodes go to a newer release and back while the cluster has its former version', () => {
  const { upgraded, takenBack } = roll({ patienceMs: 5_000, turnChance: 1 });
  expect(upgraded).toBeGreaterThanOrEqual(2);
  expect(takenBack).toBeGreaterThanOrEqual(2);
});

test('the cluster version rises after the last node is upgraded, also when nodes crash meanwhile', () => {
  const strikes = [1, 2].map((draw): Strike => ({ atMs: 700 * draw, kind: 'crash', lastsMs: 500, draw }));
  const { upgraded, versions } = roll({ patienceMs: 2_000, turnChance: 0 }, strikes);
  expect(upgraded).toBeGreaterThanOrEqual(3);
  expect(versions).toContain(logVersion + 1);
});

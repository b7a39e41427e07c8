import { expect, onTestFinished, test, vi } from 'vitest';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { Restorer } from '../../../../sim/workloads/backup/restorer.ts';

test('a violation in a restored cluster has the time, the nodes and the steps of that cluster', () => {
  const backups = { everyMsMax: 300, newNodes: 3 };
  const plan = calmPlan('restored', { nodes: 1, faultsMs: 1_000, backups, workload: { agents: 1, clients: 1 } });
  const simulation = new Simulation(plan);
  const { world } = simulation;
  let oldSteps = 0;
  world.watch({ acted: () => void (oldSteps = world.trace.count) });
  const restore = vi.spyOn(Restorer.prototype, 'cluster');
  onTestFinished(() => restore.mockRestore());
  restore.mockImplementation((_backup, done) => done({ code: 'internal', message: 'planted' } as never));
  const { violation, steps } = simulation.verdict();
  expect(violation?.what).toContain('the restore was refused: planted');
  expect.soft(violation?.cluster).toBe('restored');
  expect.soft(Object.keys(violation?.lastEvents ?? {})).toEqual(['world', 'n1', 'n2', 'n3']);
  expect.soft(violation?.atMs).not.toBe(Math.round(world.nowMs));
  expect.soft(steps).toBeGreaterThan(oldSteps);
});

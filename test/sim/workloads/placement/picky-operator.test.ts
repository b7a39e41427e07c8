import { expect, onTestFinished, test, vi } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { ReplayRefused, readReplay, replayText } from '../../../../sim/run/replay.ts';
import { drawPlan, Simulation } from '../../../../sim/workloads/all.ts';
import type { PickySettings } from '../../../../sim/workloads/placement/picky-sets.ts';

const group = { type: 'picky-a', count: 2, strategy: 'least_loaded', holders: 1, priority: 5, isGroup: true };
const picky: PickySettings = { nodes: [], sets: [{ ...group, needs: { capabilities: [] } }], probes: [], everyMs: 20 };

test.each<[string, number | undefined]>([
  ['if it has 9, is accepted', undefined],
  ['is refused at', 7],
])('a cluster that gets the condition of a group wrong is a violation: %s', (wrong, ifReplicas) => {
  const plan = calmPlan('stale', { nodes: 1, faultsMs: 2_000, picky, workload: { agents: 1, clients: 0 } });
  const simulation = new Simulation(plan);
  const { world } = simulation;
  const request = world.request.bind(world);
  const changed = (it: Operation): Operation => ('ifReplicas' in it ? { ...it, ifReplicas } : it);
  const spy = vi.spyOn(world, 'request').mockImplementation((node, it, done) => request(node, changed(it), done));
  onTestFinished(() => spy.mockRestore());
  expect(() => simulation.run()).toThrow(wrong);
});

const drawn = Array.from({ length: 100 }, (_, i) => drawPlan(`picky ${i}`)).filter((plan) => plan.picky);

test('every majority of a drawn cluster has a node without taint and dedication', () => {
  expect(drawn.length).toBeGreaterThan(5);
  for (const { nodes, picky: { nodes: traits = [] } = {} } of drawn)
    expect(traits.filter(({ taints, dedicated }) => taints.length + dedicated.length > 0).length).toBeLessThan(
      nodes / 2,
    );
});

test('a replay keeps the drawn constraints, and damaged ones are refused', () => {
  const read = (plan: object) => {
    const run = { version: '1', program: 'p', modules: {}, hash: 'h', steps: 1, footprints: '' };
    return readReplay(replayText({ ...run, plan: calmPlan('a', plan) }), { version: '1', hash: 'p' }, false).plan;
  };
  for (const plan of drawn) expect(read(plan).picky).toEqual(plan.picky);
  expect(() => read({ picky: { ...picky, sets: [{}] } })).toThrow(ReplayRefused);
  for (const part of ['varying', 'endsUnmet', 'rivals'])
    expect(() => read({ picky: { ...picky, [part]: {} } })).toThrow(ReplayRefused);
});

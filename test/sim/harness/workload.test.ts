import { expect, test } from 'vitest';
import { calmPlan } from '../../../sim/faults/plan.ts';
import { SimCluster } from '../../../sim/harness/cluster.ts';
import { drawPlanOf, type Workload } from '../../../sim/harness/workload.ts';
import { readReplay } from '../../../sim/run/replay.ts';
import { drawPlan, workloads } from '../../../sim/workloads/all.ts';
import { drawFlowsPlan } from '../../../sim/workloads/flows/plan.ts';
import { drawSitesPlan } from '../../../sim/workloads/sites/plan.ts';

const seeds = Array.from({ length: 40 }, (_, at) => String(at + 1));
const read = (plan: object) =>
  readReplay(JSON.stringify({ found: 'A cause.', checker: 'any', plan }), { version: '1', hash: 'h' }, false).plan;

test('a new workload changes no other part of a plan', () => {
  const added: Workload = { draw: ({ random }) => ({ joins: random.fork('added').below(3) }) };
  for (const seed of seeds) {
    const plan = drawPlan(seed);
    // These two leave out the workloads that they do not know.
    const part = plan.lateIds || plan.fullDisks ? {} : { joins: expect.any(Number) };
    expect(drawPlanOf([added, ...workloads], seed, {})).toEqual({ ...plan, ...part });
  }
});

test('the harness runs a workload that it does not know, and calls its hooks in the order of the phases', () => {
  const phases = ['disturb', 'begin', 'heal', 'awaitOperations', 'finish', 'afterRecovery', 'windDown', 'drain'];
  const calls: string[] = [];
  const hooks = (...names: string[]) => Object.fromEntries(names.map((name) => [name, () => void calls.push(name)]));
  const added: Workload = {
    start: () => ({
      ...hooks('disturb', 'heal', 'awaitOperations', 'afterRecovery', 'windDown', 'drain', 'judge', 'epilogue'),
      participants: [hooks('begin', 'finish')],
      counts: { added: 1 },
    }),
  };
  const verdict = new SimCluster(calmPlan('added', { nodes: 1 }), [added]).verdict();
  expect(verdict).toMatchObject({ ok: true, counts: { added: 1 } });
  expect(calls).toEqual([...phases, 'judge', 'epilogue']);
});

test('a workload cannot ask for one that starts after it', () => {
  const later: Workload = { start: () => ({}) };
  const earlier: Workload = { start: (cluster) => cluster.of(later) };
  expect(() => new SimCluster(calmPlan('order'), [earlier, later])).toThrow('has not started yet');
});

test('every simplification changes a plan, and leaves it valid', () => {
  const simplifications = workloads.flatMap((workload) => workload.simplifications ?? []);
  for (const plan of seeds.flatMap((seed) => [drawPlan(seed), drawFlowsPlan(seed), drawSitesPlan(seed)])) {
    for (const simpler of simplifications.flatMap((simplify) => simplify(plan) ?? [])) {
      expect(JSON.stringify(simpler)).not.toBe(JSON.stringify(plan));
      expect(() => read(simpler)).not.toThrow();
    }
  }
});

test('a stored plan has the fields of the default plan unless it gives others', () => {
  expect(read({ seed: '1', nodes: 3 })).toEqual(calmPlan('1', { nodes: 3 }));
  expect(() => read({ nodes: 3 })).toThrow('It is damaged: plan.');
});

import { expect, test } from 'vitest';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { ReplayRefused, readReplay, replayText } from '../../../../sim/run/replay.ts';
import { drawPlan, runPlan } from '../../../../sim/workloads/all.ts';
import type { ExtensionSettings } from '../../../../sim/workloads/extensions/extensions.ts';

const boxed: ExtensionSettings = {
  nodes: [{ hasStrategies: false, capabilities: ['container:box:1'] }],
  deployments: [{ name: 'boxed-a', type: 'boxed', strategy: 'least_loaded', holders: 1 }],
  everyMs: 1_000,
  engineDownAfterMs: 500,
};

test('an agent that stays beside a stopped container engine is a violation', () => {
  const workload = { agents: 1, clients: 0 };
  const run = (extensions: ExtensionSettings) => runPlan(calmPlan('engine', { nodes: 2, workload, extensions }));
  expect(run(boxed).violation).toBeUndefined();
  expect(run({ ...boxed, engineDownAfterMs: 1e6 }).violation).toMatchObject({
    checker: 'eventually-extended',
    what: expect.stringContaining('boxed-a does no task'),
  });
});

test('plans have every kind of extension, a replay keeps them, and damaged ones are refused', () => {
  const read = (plan: object) => {
    const run = { version: '1', program: 'p', modules: {}, hash: 'h', steps: 1, footprints: '' };
    return readReplay(replayText({ ...run, plan: calmPlan('a', plan) }), { version: '1', hash: 'p' }, false).plan;
  };
  const drawn = Array.from({ length: 60 }, (_, i) => drawPlan(`extensions ${i}`).extensions ?? []).flat();
  expect(new Set(drawn.flatMap(({ deployments }) => deployments.map(({ type }) => type))).size).toBe(4);
  for (const extensions of drawn) expect(read({ extensions }).extensions).toEqual(extensions);
  expect(() => read({ extensions: { ...boxed, deployments: [{}] } })).toThrow(ReplayRefused);
  expect(() => read({ extensions: { ...boxed, allEnginesChance: 'often' } })).toThrow(ReplayRefused);
});

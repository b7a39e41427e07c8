import { expect, test } from 'vitest';
import type { NodeInit } from '../../../../node/node.ts';
import { calmPlan, type Plan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';

/** Returns the codes with which tasks were refused. `settings`: those that the nodes have in place of the plan's. */
function refusalsIn(parts: Partial<Plan>, settings: NodeInit['settings'] = {}): Set<string> {
  const workload = { agents: 1, clients: 0 };
  const simulation = new Simulation(calmPlan('keepers', { nodes: 3, faultsMs: 4_000, workload, ...parts }));
  simulation.aroundNode = (init, create) => create({ ...init, settings: { ...init.settings, ...settings } });
  const codes = new Set<string>();
  simulation.world.watch({
    answered(_node, _request, { type }, outcome) {
      if (type === 'task' && !outcome.ok) codes.add(outcome.error.code);
    },
  });
  simulation.run();
  return codes;
}

const lateIds = {
  clockOffsetMsMax: 0,
  settings: { chosenIdsKeptMs: 2_000, madeIdsKeptMs: 1_000 },
  lateIds: { holders: 3, everyMsMax: 500 },
};

test('keepers refuse tasks by their code and for a full disk, and keep the rows of all others', () => {
  const rows = { agents: 1, holders: 3, clients: 2, thinkMsMax: 300, valueBytesMax: 3_000 };
  const fullDisks = [{ kind: 'filledDisk' as const, atMs: 1_000, lastsMs: 2_500, draw: 1 }];
  const settings = { foldBytes: 2_000, copyPieceBytes: 1_000 };
  expect([...refusalsIn({ rows, fullDisks, settings })]).toEqual(expect.arrayContaining(['diskFull', 'taskFailed']));
});

test('late clients meet expired ids', () => {
  expect(refusalsIn(lateIds)).toContain('idExpired');
});

test.each([
  [{ chosenIdsKeptMs: 100 }, 'with the result of a second run'],
  [{ madeIdsKeptMs: 3_600_000 }, 'keeps the result of'],
])('nodes with %j break the retention of the plan', (settings, what) => {
  expect(() => refusalsIn(lateIds, settings)).toThrow(what);
});

import { expect, test } from 'vitest';
import { kvLimits } from '../../../../node/features/kv/module.ts';
import { limits, type Quotas } from '../../../../node/kernel/model/settings.ts';
import { Node } from '../../../../node/node.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { Marks } from '../../../../sim/marks/marks.ts';
import { quotaMarks } from '../../../../sim/marks/tasks.ts';
import { drawPlan, Simulation } from '../../../../sim/workloads/all.ts';
import { areFillers, type FillerSettings } from '../../../../sim/workloads/quotas/draws.ts';
import { queueLimits, type TaskFillerSettings } from '../../../../sim/workloads/quotas/task-filler.ts';
import { withoutQuotas } from '../../../../sim/workloads/quotas/workload.ts';

/** Runs the fillers without faults, and returns the marks. The nodes have `actual` in place of the plan's limit. */
function run(fillers: FillerSettings, limit: string, planned: number, actual = planned, seed = 'fillers'): string[] {
  const quotasWith = (value: number): Quotas => ({ ...limits, [limit]: value });
  const parts = { nodes: 3, faultsMs: 4_000, workload: { agents: 1, clients: 1 }, fillers };
  const simulation = new Simulation(calmPlan(seed, { ...parts, settings: { quotas: quotasWith(planned) } }));
  simulation.aroundNode = (init) => new Node({ ...init, settings: { ...init.settings, quotas: quotasWith(actual) } });
  const marks = new Marks(simulation.world, quotaMarks);
  simulation.world.watch(marks);
  simulation.run();
  return [...marks.hit.keys()];
}

const tasks = (limit: TaskFillerSettings['limit']): FillerSettings => ({ tasks: { limit, holders: 2 } });

test.each([
  ['kvKeysMax', 64, 'kv-keys-full', { keys: true }],
  ['kvBytesMax', 8_192, 'kv-bytes-full', { keys: true }],
  ['tasksPendingMax', 32, 'entry-tasks-full', tasks('tasksPendingMax')],
  ['agentEntryBytesMax', 4_096, 'entry-bytes-full', tasks('agentEntryBytesMax')],
  ['hostQueueBytesMax', 4_096, 'queue-bytes-full', tasks('hostQueueBytesMax')],
  ['forwardsPendingMax', 32, 'entry-requests-full', { requests: true }],
  ['outboxBytesMax', 8_192, 'outbox-full', { messages: { holders: 2 } }],
  ['membersMax', 4, 'members-full', { members: true }],
] as const)('a filler reaches %s', (limit, value, mark, fillers) => {
  expect(run(fillers, limit, value)).toEqual([mark]);
});

test('a filler reaches typesMax, at which restores evict unused types', () => {
  expect(run({ types: 'restores' }, 'typesMax', 8)).toEqual(['type-forgotten-for-restore', 'types-full']);
});

test('all nodes of a full via are drained, and others replace them', () => {
  const registrants = { programs: 1, leaseMs: 2_000, reach: 'all', areFickle: false, remoteAgents: 1 } as const;
  const parts = { nodes: 3, workload: { agents: 1, clients: 1 }, registrants, fillers: { via: true } } as const;
  const simulation = new Simulation(calmPlan('via', { ...parts, settings: { quotas: { ...limits, viaMax: 1 } } }));
  const marks = new Marks(simulation.world, quotaMarks);
  simulation.world.watch(marks);
  simulation.run();
  expect([...marks.hit.keys()]).toEqual(['via-node-replaced']);
});

test.each([
  ['kvBytesMax', 8_192, 8_191, /has no room for/, { keys: true }],
  ['kvBytesMax', 8_192, 8_193, /stores \d+ bytes/, { keys: true }],
  ['tasksPendingMax', 8, 10, /refuses 0 of 5 tasks/, tasks('tasksPendingMax')],
  ['hostQueueBytesMax', 4_096, 4_095, /refuses 2 of 2 tasks/, tasks('hostQueueBytesMax')],
  ['forwardsPendingMax', 32, 31, /refuses 2 of 33 requests/, { requests: true }],
  ['forwardsPendingMax', 32, 33, /refuses 0 of 33 requests/, { requests: true }],
  ['membersMax', 4, 5, /has 5 members, at most 4/, { members: true }],
  ['membersMax', 4, 3, /that the cluster is full/, { members: true }],
  ['typesMax', 8, 7, /has no room for the type/, { types: 'groups' }],
] as const)('%s of %d is violated by nodes that have capacity for %d', (limit, planned, actual, what, fillers) => {
  expect(() => run(fillers, limit, planned, actual)).toThrow(what);
});

test('plans draw every limit, and keep those of the state machine in runs with a disaster', () => {
  const plans = Array.from({ length: 300 }, (_, i) => drawPlan(`quotas ${i}`)).filter(({ fillers }) => fillers);
  const drawn = new Set(plans.flatMap(({ fillers }) => fillers?.tasks?.limit ?? []));
  expect(drawn).toEqual(new Set(queueLimits));
  for (const limit of [
    'kvKeysMax',
    'kvBytesMax',
    'branchesMax',
    'membersMax',
    'branchesKeptMax',
    'typesMax',
  ] as const) {
    const real = { ...limits, ...kvLimits }[limit];
    const lowered = plans.filter(({ settings }) => (settings?.quotas?.[limit] ?? real) < real);
    expect(lowered.length).toBeGreaterThan(0);
    expect(lowered.filter(({ disaster }) => disaster)).toEqual([]);
  }
  expect(plans.some(({ fillers }) => fillers?.messages)).toBe(true);
  expect(plans.some(({ fillers }) => fillers?.requests)).toBe(true);
  expect(plans.some(({ fillers }) => fillers?.forks)).toBe(true);
  expect(plans.some(({ fillers }) => fillers?.via)).toBe(true);
  for (const plan of plans) {
    expect(areFillers(plan.fillers ?? null, plan.settings?.quotas)).toBe(true);
    expect(JSON.stringify(withoutQuotas(plan))).not.toMatch(/"quotas"|"fillers"/);
  }
  expect(areFillers({ keys: true }, undefined)).toBe(false);
  expect(areFillers({ members: true }, { ...limits, membersMax: 0 })).toBe(false);
});

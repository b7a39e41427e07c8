import { expect, test } from 'vitest';
import { taskLimits } from '../../../../node/agents/model/task.ts';
import { resultOf } from '../../../../node/agents/tasks/result-table.ts';
import type { TaskOperation } from '../../../../node/kernel/interface/operation.ts';
import { noRows } from '../../../../node/lib/rows/rows.ts';
import type { Observer } from '../../../../sim/engine/checker.ts';
import { Random } from '../../../../sim/engine/random.ts';
import { calmPlan } from '../../../../sim/faults/plan.ts';
import { drawPlan, Simulation } from '../../../../sim/workloads/all.ts';
import { Flood } from '../../../../sim/workloads/branches/flood.ts';
import type { RetryingClient } from '../../../../sim/world/clients.ts';
import { LoweredLimits } from '../../../../sim/world/oracle/lowered-limits.ts';
import type { World } from '../../../../sim/world/world.ts';

const flood = { atMs: 1_000, underWayMax: taskLimits.agentQueueMax + 200, paddingBytes: 0 };

test('a flood fills the queue of its agent, and every replica keeps its first result', () => {
  const tallies = { merging: 1, plain: 0, clients: 1, holders: 3, thinkMsMax: 200, flood };
  const workload = { agents: 1, clients: 1 };
  const errors = new Set<string>();
  const observer: Observer = {
    answered: (_node, _request, _operation, outcome) => void (outcome.ok || errors.add(outcome.error.code)),
  };
  const simulation = new Simulation(calmPlan('flood', { nodes: 3, faultsMs: 3_000, tallies, workload }), {
    observers: [observer],
  });
  simulation.run();
  expect(errors).toContain('backlogFull');
  const { world } = simulation;
  for (const node of world.nodes)
    expect(resultOf(world.host(node).disk.replicas.rows('tally') ?? noRows, 'flood-1')).toMatchObject({ ok: true });
});

test('the merge of a branch of another agent begins no flood', () => {
  const observers: Observer[] = [];
  const flooded = new Set<string>();
  // The only node is off, and keeps another part of every branch.
  const world = {
    random: new Random('flood'),
    timeline: { after: (_ms: number, run: () => void) => run() },
    nodes: ['n1'],
    running: [],
    host: () => ({ disk: { replicas: { get: () => ({ epoch: 2 }) } } }),
    watch: (observer: Observer) => observers.push(observer),
    act: () => {},
  } as unknown as World;
  const client = { ask: ({ agent }: TaskOperation) => flooded.add(agent) } as unknown as RetryingClient;
  new Flood(world, { underWayMax: 1, paddingBytes: 0 }, client, new LoweredLimits({})).begin(['tally']);
  for (const agent of ['namesake', 'tally']) {
    const details = { agent, branch: 'b', number: 1, outcome: 'merged' };
    observers[0]?.reported?.('n2', { index: 1, atMs: 0, kind: 'branchEnded', text: '', details });
  }
  expect([...flooded]).toEqual(['tally']);
});

test('few runs have a time for a flood, and none has a flood if its faults are chosen', () => {
  const timed = Array.from({ length: 1_000 }, (_, seed) => drawPlan(String(seed)).tallies?.flood?.atMs ?? []).flat();
  expect(timed.length).toBeGreaterThan(0);
  expect(timed.length).toBeLessThan(20);
  expect(drawPlan('1', { faults: ['partition'] }).tallies?.flood).toBeUndefined();
});

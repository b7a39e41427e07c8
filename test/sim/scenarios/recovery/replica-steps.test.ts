import { expect, test } from 'vitest';
import type { Operation, Results } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { calmPlan, type Plan } from '../../../../sim/faults/plan.ts';
import { Simulation } from '../../../../sim/workloads/all.ts';
import { jsonProgram } from '../../json-program.ts';

const agent = 'large';
/** No two parts of it are equal. */
const ballast = Array.from({ length: 60_000 }, (_, i) => i * 7_919).join();
const large = jsonProgram({ ballast, total: 0 }, (state) => {
  const total = state.total + 1;
  return { state: { ...state, total }, value: total };
});
const deployment: Operation = {
  type: 'deploy',
  agentType: 'large',
  source: 'simulated',
  name: agent,
  count: 1,
  strategy: 'round_robin',
  capabilities: [],
  holders: 3,
};
/** Small pieces, with some latency: a copy of this one takes seconds. */
const slow = {
  settings: { stateChunkBytes: 4_096, copyPieceBytes: 4_096 },
  network: { latencyMsMin: 40, latencyMsMax: 45 },
};

/** A small world with the agent, and a way to send it tasks. */
function stage(seed: string, holders: number, parts: Partial<Plan> = {}) {
  const simulation = new Simulation(calmPlan(seed, { ...slow, ...parts }), { programs: { large } });
  simulation.begin();
  const { world } = simulation;
  const ask = <T>(node: string, operation: Operation): T => {
    const asked = world.request(node, operation);
    world.runUntil(() => asked.state !== 'waiting', 60_000, `an answer to ${operation.type}`);
    if (asked.outcome?.ok !== true) throw world.failure(`${operation.type} was refused`);
    return asked.outcome.result as T;
  };
  ask('n1', { ...deployment, holders } as Operation);
  const view = (node: string): AgentView => ask(node, { type: 'agent', agent, consistency: 'leader' });
  world.runUntil(() => view('n1').failures?.caughtUp === holders, 60_000, 'all its holders have it');
  return { world, ask, view };
}

test.each([2, 3])('an agent with a large state on %i replicas answers while all the others are drained', (holders) => {
  const { world, ask, view } = stage(`steps ${holders}`, holders);
  const before = view('n1');
  const { host = '' } = before;
  const drained = before.holders.filter((node) => node !== host);
  for (const node of drained) ask(host, { type: 'drain', node });
  const waitedFor = new Set<string>();
  const isDone = (): boolean => {
    const { nodes } = ask<Results['status']>(host, { type: 'status', consistency: 'leader' });
    const drains = drained.map((node) => nodes.find(({ id }) => id === node)?.drain);
    for (const drain of drains) for (const one of drain?.waitsFor ?? []) waitedFor.add(one);
    return drains.every((drain) => drain?.done === true);
  };
  let [longestMs, count] = [0, 0];
  const sinceMs = world.nowMs;
  while (!isDone()) {
    if (world.nowMs > sinceMs + 60_000) throw world.failure('they are not drained');
    const askedMs = world.nowMs;
    const payload = new TextEncoder().encode('{}');
    ask(host, { type: 'task', agent, task: `task-${count++}`, payload, ttlMs: 30_000 });
    longestMs = Math.max(longestMs, world.nowMs - askedMs);
  }
  // A change of epoch takes some round trips; copying the state takes at least this long.
  expect(world.nowMs - sinceMs).toBeGreaterThan(2_000);
  expect(longestMs).toBeLessThan(1_000);
  expect([...waitedFor]).toContain(`the state of ${agent}: other nodes have to copy it first`);
  const after = view(host);
  expect(after).toMatchObject({ host, status: 'active' });
  expect(after.holders).toHaveLength(holders);
  expect(after.holders.filter((node) => drained.includes(node))).toEqual([]);
});

test('of four nodes two are drained one after the other, the second once the new replica has the state', () => {
  const { world, ask, view } = stage('came', 3, { nodes: 4, workload: { agents: 1 } });
  const { host = '', holders } = view('n1');
  const drained = holders.filter((node) => node !== host);
  const came = world.nodes.find((node) => !holders.includes(node)) ?? '';
  const waitedFor = new Set<string>();
  for (const node of drained) {
    ask(host, { type: 'drain', node });
    const isDone = (): boolean => {
      const { nodes } = ask<Results['status']>(host, { type: 'status', consistency: 'leader' });
      const { drain } = nodes.find(({ id }) => id === node) ?? {};
      for (const one of drain?.waitsFor ?? []) waitedFor.add(one);
      return drain?.done === true;
    };
    world.runUntil(isDone, 60_000, `${node} is drained`);
  }
  expect([...waitedFor]).toContain(`the state of ${agent}: not all of it is known to be on ${came}`);
  for (const node of drained) world.crash(node);
  const askedMs = world.nowMs;
  ask(host, { type: 'task', agent, task: 'task', payload: new TextEncoder().encode('{}'), ttlMs: 30_000 });
  expect(world.nowMs - askedMs).toBeLessThan(500);
});

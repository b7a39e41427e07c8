import { expect, test } from 'vitest';
import { StartLimiter } from '../../../node/agents/placement/start-limiter.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { AgentRecord, ClusterState, Member } from '../../../node/kernel/state/cluster-state.ts';
import { MemberTable } from '../../../node/kernel/state/member-table.ts';
import type { Decision } from '../../../strategies/strategy.ts';

/** The nodes, of 20 on each machine, that may start one agent each at the same time. */
function startingOn(machineOf: (at: number) => string, timeoutScale = 1, areWarm = false): number[] {
  const nodes = Array.from({ length: 20 }, (_, at) => `n${at}`);
  const members = new MemberTable();
  for (const [at, node] of nodes.entries())
    members.set(node, { node, since: 1, membership: 'alive', profile: { machine: machineOf(at) } } as Member);
  const agents = new AgentTable();
  for (const host of areWarm ? nodes : []) {
    const placement = { epoch: 1, host, boot: 1, holders: [host] };
    agents.set(host, { id: host, placement, active: placement } as AgentRecord);
  }
  const state = { members, agents, alive: () => [...members.values()] } as unknown as ClusterState;
  const context = { nowMs: 0, settings: defaultSettings } as unknown as Context;
  const turns = new StartLimiter(context, state, {
    isOnTrial: () => false,
    isSilent: () => false,
    timeoutScale: () => timeoutScale,
  });
  turns.look();
  return nodes.flatMap((node, at) => {
    const decision = { node, ranked: [] } as unknown as Decision;
    if (turns.take({ capabilities: [`${at}`] } as unknown as AgentRecord, decision) === undefined) return [];
    turns.begin(`a${at}`, node);
    return [at];
  });
}

test('agents start on a few nodes of a machine at a time, and on every other machine as well', () => {
  expect(startingOn(() => 'm')).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
  expect(startingOn((at) => (at < 10 ? 'm' : 'other'))).toHaveLength(16);
  // Without a name, each node counts as a machine of its own.
  expect(startingOn(() => '')).toHaveLength(20);
});

test('fewer agents start on one machine at a time while the leader is late', () => {
  expect(startingOn(() => 'm', 1, true)).toHaveLength(20);
  expect(startingOn(() => 'm', 4, true)).toHaveLength(12);
  expect(startingOn((at) => (at < 10 ? 'm' : 'other'), 4, true)).toHaveLength(20);
});

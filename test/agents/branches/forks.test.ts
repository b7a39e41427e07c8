import { expect, test } from 'vitest';
import type { KeptBranch } from '../../../node/agents/branches/branch-store.ts';
import { askFork, keeperOf } from '../../../node/agents/branches/branch-store.ts';
import type { BranchEnd, BranchEntry } from '../../../node/agents/model/branch.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { AgentRecord } from '../../../node/kernel/state/cluster-state.ts';

const asked = { type: 'fork', agent: 'a', fork: 'b1', number: 7 } satisfies Operation;

/** A branch of `a` in the log. */
function agentsWith(outcome: BranchEnd['outcome'] | undefined): AgentTable {
  const end = outcome && { outcome, reason: '', steps: 0, index: 9 };
  const base = { epoch: 1, sequence: 1, checksum: 1 };
  const times = { sinceMs: 1, untilMs: 2, sequence: 2, tasks: 1 };
  const branch: BranchEntry = { id: 'b1', number: 7, base, host: 'n2', keepers: ['n2', 'n3'], ...times, end };
  return new AgentTable().set('a', { id: 'a', branches: [branch] } as unknown as AgentRecord);
}

/** A node without a copy of the fork, which leads or not. */
function node(agents: Map<string, AgentRecord>, mayLead: boolean, ...connected: string[]) {
  const reads: ((leads: boolean) => void)[] = [];
  const state = { agents };
  const decisions = { state, mayLead: () => mayLead, read: (done: (leads: boolean) => void) => void reads.push(done) };
  const codes: string[] = [];
  const store = { get: () => undefined, copy: () => undefined };
  const canReach = (node: string) => connected.includes(node);
  askFork(
    decisions as unknown as Parameters<typeof askFork>[0],
    store,
    canReach,
    asked,
    (outcome: Outcome) => void codes.push(outcome.ok ? 'ok' : outcome.error.code),
  );
  return { codes, reads };
}

test.each([
  ['has not heard of its end', agentsWith(undefined)],
  ['has not heard of its agent', new Map<string, AgentRecord>()],
])('a node that %s does not claim that there is no fork', (_what, agents) => {
  expect(node(agents, false).codes).toEqual(['agentNotReady']);
});

test('the leader reports an unknown fork only once it is ready to lead', () => {
  const { codes, reads } = node(agentsWith('merged'), true);
  expect(codes).toEqual([]);
  reads[0]?.(true);
  expect(codes).toEqual(['forkUnknown']);
  const deposed = node(new Map(), true);
  deposed.reads[0]?.(false);
  expect(deposed.codes).toEqual(['agentNotReady']);
});

test('a fork in the log that this node does not keep is reported as out of reach', () => {
  expect(node(agentsWith('forked'), false).codes).toEqual(['forkOutOfReach']);
});

test('the leader does not report a fork as out of reach while one of its keepers is connected', () => {
  expect(node(agentsWith('forked'), true, 'n3').codes).toEqual(['agentNotReady']);
  expect(node(agentsWith('forked'), true, 'n4').codes).toEqual(['forkOutOfReach']);
});

test('a reachable keeper answers for a fork, and nobody does while the log has no such fork', () => {
  const none = { get: () => undefined };
  const reach = (...nodes: string[]) => ({ self: 'n1', canReach: (node: string) => nodes.includes(node) });
  const forked = { agents: agentsWith('forked') };
  expect(keeperOf(forked, none, reach('n3'), asked, 0)).toBe('n3');
  expect(keeperOf(forked, none, reach(), asked, 0)).toBe('n1');
  const keeps = (number: number) => ({ get: () => ({ number }) as KeptBranch });
  expect(keeperOf(forked, keeps(7), reach('n3'), asked, 0)).toBe('n1');
  // This node has a copy with another number.
  expect(keeperOf(forked, keeps(8), reach('n3'), asked, 0)).toBe('n3');
  // One of the keepers may answer as well.
  expect([0, 1, 2].map((tries) => keeperOf(forked, none, reach('n2', 'n3'), asked, tries))).toEqual(['n2', 'n3', 'n2']);
  expect(keeperOf({ agents: agentsWith(undefined) }, none, reach('n3'), asked, 0)).toBeUndefined();
  expect(keeperOf(forked, none, reach('n3'), { ...asked, number: 8 }, 0)).toBeUndefined();
});

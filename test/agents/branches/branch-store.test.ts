import { expect, test } from 'vitest';
import {
  askFork,
  BranchReports,
  type BranchStore,
  type KeptBranch,
  keeperOf,
} from '../../../node/agents/branches/branch-store.ts';
import type { BranchEnd, BranchEntry } from '../../../node/agents/model/branch.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { proposals } from '../../kernel/proposals.ts';

test('a branch that waits for others to be deleted is reported without filling the log', () => {
  const state = new ClusterState();
  const proposed: string[] = [];
  const told: string[] = [];
  const commit = (draft: Draft) => {
    state.index += 1;
    return apply(state, { ...draft, atMs: 0 }, state.index);
  };
  const spec = {
    request: undefined,
    agentType: 't',
    source: 's',
    strategy: 'least_loaded',
    capabilities: [],
    holders: 3,
  };
  commit({ kind: 'agentsCreate', ...spec, name: 'a', base: 'a', count: 1, partition: 'autonomous' });
  const log = {
    state,
    mayLead: () => true,
    ...proposals((draft, done: (result: unknown) => void) => {
      proposed.push(draft.kind);
      done(commit(draft));
    }),
  };
  const context = { nowMs: 0, self: 'n1', wallMs: 0, out: { report: ({ kind }: { kind: string }) => told.push(kind) } };
  const reports = new BranchReports(context as unknown as Context, log as unknown as ReplicatedLog, {} as BranchStore);
  const tell = (at: number, keeper: string): void => {
    const what = {
      agent: 'a',
      branch: `b${String(at).padStart(9, '0')}`,
      created: state.agents.get('a')?.created ?? 0,
      number: 1,
      numbers: [1],
      sequence: 2,
    };
    const base = { baseEpoch: 1, baseSequence: 1, baseChecksum: 1 };
    reports.onReport(keeper, { ...what, ...base, host: 'n2', sinceMs: 1, untilMs: 2, tasks: 1 });
  };
  for (let at = 0; at < limits.branchesMax; at++) tell(at, 'n2');
  expect(proposed).toHaveLength(limits.branchesMax);
  for (let times = 0; times < 10; times++) for (const keeper of ['n2', 'n3', 'n4']) tell(99, keeper);
  expect([proposed.length, told]).toEqual([limits.branchesMax, ['branchWaits']]);
  // A further keeper of a known branch frees no capacity.
  tell(0, 'n3');
  tell(99, 'n2');
  expect(told).toEqual(['branchWaits']);
  commit({ kind: 'agentDelete', agent: 'a' });
  commit({ kind: 'agentGone', agent: 'a', index: state.index });
  expect(commit({ kind: 'agentsCreate', ...spec, name: 'a', base: 'a', count: 1, partition: 'autonomous' }).ok).toBe(
    true,
  );
  for (let at = 0; at <= limits.branchesMax; at++) tell(at, 'n2');
  expect(told).toEqual(['branchWaits', 'branchWaits']);
});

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
  const log = { state, mayLead: () => mayLead, read: (done: (leads: boolean) => void) => void reads.push(done) };
  const codes: string[] = [];
  const store = { get: () => undefined, workOn: () => undefined };
  const canReach = (node: string) => connected.includes(node);
  askFork(
    log as unknown as Parameters<typeof askFork>[0],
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
  const damaged = { get: () => ({ number: 7, isIncomplete: true }) as KeptBranch };
  expect(keeperOf(forked, damaged, reach('n3'), asked, 0)).toBe('n3');
  // One of the keepers may answer as well.
  expect([0, 1, 2].map((tries) => keeperOf(forked, none, reach('n2', 'n3'), asked, tries))).toEqual(['n2', 'n3', 'n2']);
  expect(keeperOf({ agents: agentsWith(undefined) }, none, reach('n3'), asked, 0)).toBeUndefined();
  expect(keeperOf(forked, none, reach('n3'), { ...asked, number: 8 }, 0)).toBeUndefined();
});

import { expect, test } from 'vitest';
import type { BranchStore } from '../../../node/agents/branches/branch-store.ts';
import { BranchReports } from '../../../node/agents/branches/branch-store.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { Decisions } from '../../../node/kernel/log/decisions.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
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
  const decisions = {
    state,
    mayLead: () => true,
    ...proposals((draft, done: (result: unknown) => void) => {
      proposed.push(draft.kind);
      done(commit(draft));
    }),
  };
  const context = { nowMs: 0, self: 'n1', wallMs: 0, out: { report: ({ kind }: { kind: string }) => told.push(kind) } };
  const reports = new BranchReports(
    context as unknown as Context,
    decisions as unknown as Decisions,
    {} as BranchStore,
  );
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

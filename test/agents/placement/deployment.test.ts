import { expect, test } from 'vitest';
import { needsTypeEviction } from '../../../node/agents/placement/deployment.ts';
import type { TypeDemand } from '../../../node/agents/registry/type-version.ts';
import { restoreAppliers } from '../../../node/features/backup/restore/restore-apply.ts';
import { BackupState } from '../../../node/features/backup/state.ts';
import { homeOf } from '../../../node/features/sites/state.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { modules } from '../../../node/modules.ts';
import { createAgent } from '../../kernel/create-agent.ts';

const restoreOf = (type: string): Draft => ({
  kind: 'agentsRestore',
  id: 'backup',
  above: 0,
  code: { type, version: 1, source: 's' },
  agents: [],
});
const deployOf = (agentType: string): Draft => createAgent('a', { agentType });

function stateWith(free: number): ClusterState {
  const state = new ClusterState(modules);
  for (let at = 0; at < limits.typesMax - free; at++)
    state.types.set(`t${at}`, { type: `t${at}`, source: 's', defined: at });
  return state;
}

test.each<[string, number, Draft[], string, boolean]>([
  ['nothing, with a free place', 1, [], 'b', false],
  ['nothing, for a known type', 0, [], 't0', false],
  ['a restore that may take the last place', 1, [restoreOf('a')], 'b', true],
  ['a restore of the same type into the last place', 1, [restoreOf('b')], 'b', false],
  ['a restore of the same type, which may be refused', 0, [restoreOf('b')], 'b', true],
  ['a deployment that may replace the wanted type', 0, [deployOf('a')], 't0', true],
])('the leader decides whether to evict types behind %s', (_, free, drafts, type, isNeeded) => {
  expect(needsTypeEviction({ state: stateWith(free), proposedDrafts: () => drafts.values() }, { wanted: [type] })).toBe(
    isNeeded,
  );
});

test('no type is evicted for a type that is in use', () => {
  const state = stateWith(0);
  state.groups.set('g', { agentType: 't0' } as never);
  expect(needsTypeEviction({ state, proposedDrafts: () => [deployOf('a')].values() }, { wanted: ['t0'] })).toBe(false);
});

test('types are evicted for a type in use if one proposal may end that use and the next may replace the type', () => {
  const state = stateWith(0);
  state.groups.set('g', { agentType: 't0' } as never);
  const drafts = [{ kind: 'groupSet', group: 'g', agentType: 't1' } as Draft, deployOf('a')];
  expect(needsTypeEviction({ state, proposedDrafts: () => drafts.values() }, { wanted: ['t0'] })).toBe(true);
});

test.each<[number, TypeDemand, string[]]>([
  [1, { wanted: ['a'] }, []],
  [1, { wanted: ['a', 'b', 'c'] }, ['t0', 't1']],
  [0, { wanted: ['t0', 'a'] }, ['t1']],
  [0, { wanted: ['a'], isOfHome: true }, ['t7']],
  [0, { wanted: ['a', 'b'], isOfHome: true }, []],
])('with %i free slots, admitting %j evicts the types %j', (free, room, forgotten) => {
  const state = stateWith(free);
  homeOf(state).types.add('t7');
  const before = [...state.types.keys()];
  restoreAppliers.typesForget(new BackupState(), { kind: 'typesForget', ...room, atMs: 0 }, 1, state);
  expect(before.filter((type) => !state.types.has(type))).toEqual(forgotten);
});

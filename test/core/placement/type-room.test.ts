import { expect, test } from 'vitest';
import { limits } from '../../../node/core/model/settings.ts';
import { typesToForget } from '../../../node/core/placement/type-room.ts';
import { ClusterState } from '../../../node/core/state-machine/cluster-state.ts';
import type { Draft } from '../../../node/core/state-machine/command.ts';
import { createAgent } from '../create-agent.ts';

const restoreOf = (type: string): Draft => ({
  kind: 'agentsRestore',
  id: 'backup',
  above: 0,
  code: { type, version: 1, source: 's' },
  agents: [],
});
const deployOf = (agentType: string): Draft => createAgent('a', { agentType });
const forget: Draft = { kind: 'typesForget', types: ['t0'] };

test.each<[string, number, Draft[], string, string[]]>([
  ['a restore that takes the last place', 1, [restoreOf('a')], 'b', ['t0']],
  ['a restore of the oldest type', 0, [restoreOf('t0')], 'b', ['t1']],
  ['a restore that has made room', 0, [forget, restoreOf('a')], 'b', ['t1']],
  ['a restore of the same type', 0, [forget, restoreOf('b')], 'b', []],
  ['a restore that replaces the wanted type', 0, [forget, restoreOf('a')], 't0', ['t1']],
  ['a restore that will be refused', 0, [restoreOf('a')], 'b', ['t0']],
  ['a deployment that replaces the oldest type', 0, [deployOf('a')], 'b', ['t1']],
])('room for a type is made behind %s', (_, free, drafts, wanted, forgotten) => {
  const state = new ClusterState();
  for (let at = 0; at < limits.typesMax - free; at++)
    state.types.set(`t${at}`, { type: `t${at}`, source: 's', defined: at });
  expect(typesToForget({ state, proposedDrafts: () => drafts.values() }, [wanted])).toEqual(forgotten);
});

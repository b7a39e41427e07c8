import { describe, expect, test } from 'vitest';
import type { GroupSpec } from '../../../node/agents/model/agent-spec.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { createAgent } from '../../kernel/create-agent.ts';
import { decision, GroupLog } from '../../kernel/group-log.ts';

describe('a group', () => {
  test('a group creates the declared number of agents, named after the group, and needs the type', () => {
    const log = new GroupLog();
    expect(log.set({ source: undefined } as Partial<GroupSpec>)).toMatch(/no agent type "t"/);
    expect(log.set()).toBe('groupSet');
    expect(log.correct()).toBe('web-1 web-2 web-3');
    expect(log.state.agents.get('web-1')).toMatchObject({ type: 't', holdersWanted: 1, group: { name: 'web' } });
    expect(log.apply({ kind: 'groupScale', group: 'web', replicas: 5 }).ok).toBe(true);
    expect(log.correct()).toBe('web-1 web-2 web-3 web-4 web-5');
  });

  test('a group deletes its youngest agents when it has too many, and replaces deleted ones under their names', () => {
    const log = new GroupLog();
    log.set();
    log.correct();
    log.apply({ kind: 'agentDelete', agent: 'web-1' });
    log.groups.tick();
    expect(log.proposed, 'the name is not free yet').toEqual([]);
    log.end();
    expect(log.correct()).toBe('web-1 web-2 web-3');
    expect(log.view()?.agents).toEqual(['web-2', 'web-3', 'web-1']);
    log.apply({ kind: 'groupScale', group: 'web', replicas: 1 });
    expect(log.correct()).toBe('web-2');
  });

  test('a group keeps agents that the user who scaled, declared or deleted it did not know of', () => {
    const log = new GroupLog();
    log.set({ replicas: 5 });
    const scale = (replicas: number, ifReplicas?: number) =>
      log.codeOf({ kind: 'groupScale', group: 'web', replicas, ifReplicas });
    expect(scale(20, 5)).toBe('groupSet');
    expect(scale(8, 5)).toMatch(/should have 20 agents by now, not 5/);
    expect(log.set({ replicas: 8, ifReplicas: 5 })).toMatch(/not 5/);
    expect(log.set({ replicas: 8, ifReplicas: 0 }), 'there was no such group').toMatch(/not 0/);
    expect(log.view()?.replicas).toBe(20);
    expect(scale(21, 5), 'more').toBe('groupSet');
    expect(scale(21, 5), 'sent twice').toBe('groupSet');
    expect(log.set({ replicas: 8, ifReplicas: 21 })).toBe('groupSet');
    expect(scale(2), 'whatever there is').toBe('groupSet');
    const remove = (ifReplicas?: number) => log.codeOf({ kind: 'groupDelete', group: 'web', ifReplicas });
    log.correct();
    expect(remove(1)).toMatch(/should have 2 agents by now, not 1/);
    expect([remove(2), remove(2)], 'the second time it is leaving').toEqual(['groupDeleted', 'groupDeleted']);
  });

  test('a deleted group takes its agents along, and can be declared again before the last one is gone', () => {
    const log = new GroupLog();
    log.set();
    log.correct();
    expect(log.codeOf({ kind: 'groupDelete', group: 'web' })).toBe('groupDeleted');
    expect(log.view()).toMatchObject({ isLeaving: true, replicas: 0 });
    log.set({ replicas: 2 });
    expect(log.correct()).toBe('web-1 web-2');
    log.apply({ kind: 'groupDelete', group: 'web' });
    expect([log.correct(), log.state.groups.size]).toEqual(['', 0]);
    expect(log.codeOf({ kind: 'groupDelete', group: 'web' })).toMatch(/no group "web"/);
    log.set({ replicas: 0 });
    log.apply({ kind: 'groupDelete', group: 'web' });
    expect(log.state.groups.size, 'without agents it is gone at once').toBe(0);
  });

  test('a group keeps its size when two leaders or a user correct it at the same time', () => {
    const log = new GroupLog();
    log.set();
    log.groups.tick();
    const late = [...log.proposed];
    log.changeLeader();
    expect(log.correct()).toBe('web-1 web-2 web-3');
    expect(late.map((draft) => log.codeOf(draft))).toEqual([expect.stringMatching(/should have 3 agents, and has 3/)]);

    log.apply({ kind: 'groupScale', group: 'web', replicas: 2 });
    log.groups.tick();
    expect(log.proposed).toMatchObject([{ kind: 'agentDelete', agent: 'web-3' }]);
    log.apply({ kind: 'agentDelete', agent: 'web-1' });
    expect(log.correct(), 'what a user deleted was one too many already').toBe('web-2 web-3');
  });

  test('a group spares the oldest surplus agent when a user has deleted another one meanwhile', () => {
    const log = new GroupLog();
    log.set({ replicas: 4 });
    log.correct();
    log.apply({ kind: 'groupScale', group: 'web', replicas: 2 });
    log.groups.tick();
    log.apply({ kind: 'agentDelete', agent: 'web-1' });
    expect(log.correct()).toBe('web-2 web-3');
  });

  test('a group creates its agents in the next pass when the backlog was full', () => {
    const log = new GroupLog();
    log.set();
    log.groups.tick();
    log.putOff();
    log.groups.tick();
    expect(log.proposed).toMatchObject([{ kind: 'agentsCreate', count: 3 }]);
  });

  test('a group does not create agents by outdated requirements', () => {
    const log = new GroupLog();
    log.set();
    log.groups.tick();
    log.set({ holders: 2 });
    expect(log.correct()).toBe('web-1 web-2 web-3');
    expect([...log.state.agents.values()].map(({ holdersWanted }) => holdersWanted)).toEqual([2, 2, 2]);
  });

  test('a group cannot change the type and partition policy of existing agents', () => {
    const log = new GroupLog();
    log.set();
    log.correct();
    expect(log.set({ agentType: 'u' })).toMatch(/are t, fenced, which cannot change/);
    expect(log.set({ partition: 'autonomous' })).toMatch(/which cannot change/);
    expect(log.state.types.has('u')).toBe(false);
  });

  test('a snapshot restores groups and the agents that belong to them', () => {
    const log = new GroupLog();
    log.set();
    log.correct();
    const copy = new ClusterState();
    loadState(copy, encodeState(log.state));
    expect(copy.groups).toEqual(log.state.groups);
    expect(encodeState(copy)).toEqual(encodeState(log.state));
  });
});

describe('outdated agents whose host has died', () => {
  function afterDeath(changes: Partial<GroupSpec>): GroupLog {
    const log = new GroupLog();
    log.set({ replicas: 2 });
    log.correct();
    for (const agent of ['web-1', 'web-2']) log.place(agent, 'n1');
    log.apply({ kind: 'memberDead', node: 'n1', boot: 1, accusers: [] });
    log.set({ replicas: 2, ...changes });
    return log;
  }

  test.each([
    { changes: { capabilities: ['gpu'] }, outdated: 0 },
    { changes: { capabilities: ['quantum'] }, outdated: 2 },
    { changes: { constraints: { perNodeMax: 1 } }, outdated: 1 },
  ])('only agents that find a node by the new requirements adopt them: %j', ({ changes, outdated }) => {
    const log = afterDeath(changes);
    log.groups.tick();
    log.take();
    expect(log.view()).toMatchObject({ outdated });
  });

  test('agents adopt a new priority although no node can take them', () => {
    const log = afterDeath({ priority: 9 });
    log.degraded.add('n2');
    log.correct();
    expect(log.view()).toMatchObject({ outdated: 0 });
  });

  test('a degraded node counts only for an agent that has found no node by its earlier requirements', () => {
    const log = afterDeath({ capabilities: ['gpu'] });
    log.degraded.add('n2');
    log.apply({ kind: 'agentPending', agent: 'web-2', reason: 'no node', decision });
    log.correct();
    expect([...log.state.agents.values()].map(({ capabilities }) => capabilities)).toEqual([[], ['gpu']]);
  });
});

test('an outdated agent moves only to a node with capacity for its state', () => {
  const log = new GroupLog();
  log.set({ replicas: 1 });
  log.correct();
  log.place('web-1', 'n1');
  log.full.add('n2');
  log.set({ replicas: 1, capabilities: ['gpu'] });
  log.correct();
  expect(log.moving).toEqual([]);
  log.full.clear();
  log.correct();
  expect(log.moving).toEqual(['web-1 to n2']);
});

test('constant changes of other agents repeat the searches of a large group only after all of them', () => {
  const log = new GroupLog();
  const profile = { name: 'n3', addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 200 };
  log.apply({ kind: 'memberJoin', node: 'n3', boot: 1, start: 'n3', profile });
  log.set({ replicas: 70 });
  for (const agent of log.correct().split(' ')) log.place(agent, 'n3');
  log.set({ replicas: 70, capabilities: ['quantum'] });
  for (let n = 0; n < 5; n++) {
    log.apply(createAgent(`other${n}`));
    log.pass(200);
  }
  expect([log.searched.length, new Set(log.searched).size]).toEqual([70, 70]);
});

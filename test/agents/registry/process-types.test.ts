import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import { commit, createTalk } from './talk-type.ts';

const create = (fields: object): Draft => createTalk({ source: 'run()', ...fields });

const deploy = {
  type: 'deploy',
  agentType: 'talk',
  source: 'run()',
  interpreter: 'python3',
  count: 1,
  strategy: 's',
  capabilities: [],
  holders: 1,
};

describe('a type whose agents may share threads', () => {
  const isolationOf = (state: ClusterState) => state.types.get('talk')?.isolation;

  test('the isolation of a type lasts until another deployment changes it, with new code or without', () => {
    const state = new ClusterState(modules);
    commit(state, create({ isolation: 'type' }));
    commit(state, create({ source: 'newer()' }));
    expect(state.types.get('talk')).toMatchObject({ type: 'talk', source: 'newer()', isolation: 'type', defined: 2 });
    commit(state, create({ source: undefined, isolation: 'agent' }));
    expect(state.types.get('talk')).toMatchObject({ type: 'talk', source: 'newer()', isolation: 'agent', defined: 3 });
    commit(state, create({ source: undefined }));
    expect(state.types.get('talk')?.defined).toBe(3);
  });

  test('a snapshot restores the isolation of a type, and a type without one has none', () => {
    const state = new ClusterState(modules);
    commit(state, create({ isolation: 'type' }));
    commit(state, create({ agentType: 'plain' }));
    const copy = new ClusterState(modules);
    loadState(copy, encodeState(state));
    expect([isolationOf(copy), copy.types.get('plain')?.isolation]).toEqual(['type', undefined]);
  });

  test.each(['thread', '', 7, null])('the isolation %j is refused', (isolation) => {
    const { interpreter: _, ...plain } = deploy;
    expect(modules.validate({ ...plain, isolation: 'type' } as Operation)).toBeUndefined();
    expect(modules.validate({ ...plain, isolation } as unknown as Operation)).toMatch(/isolation/);
  });
});

describe('a type that runs with an interpreter', () => {
  test('agents need nodes with the interpreter, even if they are created without the code', () => {
    const state = new ClusterState(modules);
    expect(commit(state, create({ interpreter: 'python3' })).ok).toBe(true);
    expect(commit(state, create({ source: undefined, capabilities: [] })).ok).toBe(true);
    expect(state.agents.get('a-1')?.capabilities).toEqual(['gpu', 'interpreter:python3']);
    expect(state.agents.get('a-2')?.capabilities).toEqual(['interpreter:python3']);
  });

  test('a type keeps its interpreter and accepts new code', () => {
    const state = new ClusterState(modules);
    commit(state, create({ interpreter: 'python3' }));
    for (const interpreter of [undefined, 'ruby']) {
      const refused = commit(state, create({ source: 'other()', interpreter }));
      expect(refused).toMatchObject({ ok: false, error: { message: expect.stringMatching(/uses python3/) } });
    }
    expect(commit(state, create({ source: 'newer()', interpreter: 'python3' })).ok).toBe(true);
    expect(state.types.get('talk')).toMatchObject({ source: 'newer()', interpreter: 'python3' });
  });

  test('a snapshot restores the interpreter of a type', () => {
    const state = new ClusterState(modules);
    commit(state, create({ interpreter: 'python3' }));
    commit(state, create({ agentType: 'plain' }));
    const copy = new ClusterState(modules);
    loadState(copy, encodeState(state));
    expect(copy.types.get('talk')?.interpreter).toBe('python3');
    expect(encodeState(copy)).toEqual(encodeState(state));
  });

  test('a type with an interpreter has no threads to share', () => {
    const state = new ClusterState(modules);
    commit(state, create({ interpreter: 'python3' }));
    const refused = commit(state, create({ source: undefined, isolation: 'type' }));
    expect(refused).toMatchObject({ ok: false, error: { message: expect.stringMatching(/no threads to share/) } });
    expect(modules.validate({ ...deploy, isolation: 'type' } as Operation)).toMatch(/isolation/);
    const { source: _source, interpreter: _interpreter, ...rest } = deploy;
    const container = { image: 'talk:1', memoryMb: 64, cpus: 1, pids: 64 };
    expect(modules.validate({ ...rest, container } as Operation)).toBeUndefined();
    expect(modules.validate({ ...rest, container, isolation: 'type' } as Operation)).toMatch(/isolation/);
  });

  test.each(['/bin/sh', '..', 'a b', '', 7])(
    'the interpreter %j is refused even if another node forwards it',
    (interpreter) => {
      const operation = deploy as Operation;
      expect(modules.validate(operation)).toBeUndefined();
      expect(modules.validate({ ...operation, interpreter } as Operation)).toMatch(/interpreter/);
      expect(modules.validate({ ...operation, source: undefined } as unknown as Operation)).toMatch(/interpreter/);
    },
  );
});

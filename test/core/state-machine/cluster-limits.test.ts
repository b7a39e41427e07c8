import { describe, expect, test } from 'vitest';
import { logVersion } from '../../../node/core/model/settings.ts';
import { apply } from '../../../node/core/state-machine/apply.ts';
import { limitsOf } from '../../../node/core/state-machine/cluster-limits.ts';
import { ClusterState } from '../../../node/core/state-machine/cluster-state.ts';
import type { Draft } from '../../../node/core/state-machine/command.ts';
import { encodeState, loadState } from '../../../node/core/state-machine/state-snapshot.ts';

const profile = { name: 'n', addresses: [], site: '', capabilities: [], admin: '', agentsMax: 1 };

/** Applies a command; returns the message of its refusal. */
function refusalOf(state: ClusterState, draft: Draft): string | undefined {
  const applied = apply(state, { ...draft, atMs: 0 }, ++state.index);
  return applied.ok ? undefined : applied.error.message;
}

const join = (node: string, program: 'old' | 'new', boot = 1): Draft => ({
  kind: 'memberJoin',
  node,
  boot,
  start: `${node}/${boot}`,
  profile: program === 'old' ? profile : { ...profile, logVersion },
});

const spec = { agentType: 't', source: 'code', strategy: 'least_loaded', capabilities: [], holders: 1 };
const create = (count: number): Draft => ({
  kind: 'agentsCreate',
  ...spec,
  base: 'a',
  count,
  name: undefined,
  request: undefined,
});

function clusterOf(members: number): ClusterState {
  const state = new ClusterState();
  for (let n = 1; n <= members; n++) expect(refusalOf(state, join(`n${n}`, 'new'))).toBeUndefined();
  return state;
}

describe('the limits of a cluster', () => {
  test('a cluster takes 5,000 members and no more', () => {
    expect(refusalOf(clusterOf(5_000), join('late', 'new'))).toContain('limit of 5000 members');
  });

  test('agents beyond 50,000 are refused until the last old member is upgraded, even if it is dead', () => {
    const state = clusterOf(2);
    refusalOf(state, join('old', 'old'));
    expect(refusalOf(state, create(50_000))).toBeUndefined();
    expect(refusalOf(state, create(1))).toContain('limit of 50000 agents');
    refusalOf(state, { kind: 'memberDead', node: 'old', boot: 1, accusers: [] });
    expect(refusalOf(state, create(1))).toContain('limit of 50000 agents');
    refusalOf(state, join('old', 'new', 2));
    expect(refusalOf(state, create(1))).toBeUndefined();
    expect(limitsOf(state).agentsMax).toBe(1_000_000);
  });

  test('an old program does not become the member beyond its own limit', () => {
    expect(refusalOf(clusterOf(1_000), join('old', 'old'))).toContain('limit of 1000 members');
  });

  test('a cluster that was larger than old programs allow admits none of them, also after a snapshot', () => {
    const state = new ClusterState();
    loadState(state, encodeState(clusterOf(1_001)));
    for (let n = 2; n <= 1_001; n++) state.members.delete(`n${n}`);
    expect(refusalOf(state, join('old', 'old'))).toContain('too old to read its log');
    expect(refusalOf(state, join('n1', 'old', 2))).toContain('too old to read its log');
  });
});

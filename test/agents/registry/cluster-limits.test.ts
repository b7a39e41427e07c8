import { describe, expect, test } from 'vitest';
import { agentsMaxOf } from '../../../node/agents/registry/cluster-limits.ts';
import { logVersion } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';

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
  profile: { ...profile, logVersion: program === 'old' ? logVersion : logVersion + 1 },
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

const raise: Draft = { kind: 'logVersionRaise', version: logVersion + 1 };

function fill(state: ClusterState, members: number): void {
  while (state.members.size < members) expect(refusalOf(state, join(`n${state.members.size}`, 'new'))).toBeUndefined();
}

describe('the limits of a cluster', () => {
  test('a cluster takes 5,000 members', () => {
    const state = new ClusterState();
    fill(state, 5_000);
    expect(refusalOf(state, join('late', 'new'))).toContain('limit of 5000 members');
  });

  test('a cluster takes a million agents', () => {
    const state = new ClusterState();
    expect(agentsMaxOf(state)).toBe(1_000_000);
    expect(refusalOf(state, create(1))).toBeUndefined();
    expect(refusalOf(state, create(1_000_000))).toContain('limit of 1000000 agents');
  });

  test('a cluster admits no binary that does not support its version, also after a snapshot', () => {
    const [raised, state] = [new ClusterState(), new ClusterState()];
    for (const draft of [join('n', 'new'), raise]) refusalOf(raised, draft);
    loadState(state, encodeState(raised));
    expect(refusalOf(state, join('old', 'old'))).toContain(`too old to read a log of version ${logVersion + 1}`);
    expect(refusalOf(state, join('n', 'old', 2))).toContain(`too old to read a log of version ${logVersion + 1}`);
  });
});

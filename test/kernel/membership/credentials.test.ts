import { describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { Credentials } from '../../../node/kernel/membership/credentials.ts';
import { nodeKeysOf, ringOfFile } from '../../../node/kernel/model/keys.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';

/** A node whose newest network key has generation 3 and revision 2. `held`: the revision that `member` has confirmed. */
function vouchedFor(node: string, { held = 0, behind = [] as string[] }): number | undefined {
  const state = new ClusterState();
  const profile = { name: 'member', addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 10 };
  apply(state, { kind: 'memberJoin', node: 'member', boot: 1, start: 'first', profile, atMs: 0 }, 1);
  state.keys = { ...state.keys, held: { member: held } };
  const ring = { ...ringOfFile(), network: [{ generation: 3, key: 'k', revision: 2, madeMs: 0 }], behind };
  const keys = nodeKeysOf({ ring, fileKeys: [], newKey: () => '' });
  return new Credentials({} as Context, { state } as ReplicatedLog, keys).vouch(node, {
    node,
    boot: 2,
    start: 'second',
    profile,
    keyGeneration: 3,
  }).keyGeneration;
}

describe('the generation in a forwarded join request', () => {
  test('is the newest for a stranger, which can connect with no other key', () => {
    expect(vouchedFor('stranger', {})).toBe(3);
  });

  test('is the newest for a member that has confirmed that key', () => {
    expect(vouchedFor('member', { held: 2 })).toBe(3);
  });

  test('is missing for a member that may have kept a connection with an older key', () => {
    expect(vouchedFor('member', { held: 1 })).toBeUndefined();
  });

  test('is missing for a node that the ring on disk lets connect with an older key', () => {
    expect(vouchedFor('forgotten', { behind: ['forgotten'] })).toBeUndefined();
  });
});

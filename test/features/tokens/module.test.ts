import { describe, expect, test } from 'vitest';
import { tokens, tokensMax } from '../../../node/features/tokens/module.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';

const dayMs = 86_400_000;

/** Applies a command; returns the message of its refusal. */
function refusalOf(state: ClusterState, draft: Draft, atMs = 0): string | undefined {
  const applied = apply(state, { ...draft, atMs }, ++state.index);
  return applied.ok ? undefined : applied.error.message;
}

const list = (id: string, name = id): Draft => ({
  kind: 'tokenList',
  token: { id, name, role: 'read', expiresMs: dayMs, listedBy: 'operator' },
});
const revoke = (token: string): Draft => ({ kind: 'tokenRevoke', token, revokedBy: 'operator' });
const revokedIn = (state: ClusterState): string[] =>
  [...state.of(tokens).values()].filter(({ revokedMs }) => revokedMs !== undefined).map(({ id }) => id);

describe('the list of tokens', () => {
  test('a name revokes all of its tokens and an id one, and a snapshot keeps that', () => {
    const state = new ClusterState(modules);
    for (const draft of [list('a', 'feed'), list('b', 'feed'), list('c', 'page'), list('d', 'page')])
      refusalOf(state, draft);
    for (const token of ['feed', 'c']) expect(refusalOf(state, revoke(token))).toBeUndefined();
    const copy = new ClusterState(modules);
    loadState(copy, encodeState(state));
    expect(revokedIn(copy)).toEqual(['a', 'b', 'c']);
    expect(refusalOf(copy, revoke('fed'))).toContain('No listed token has the name or id "fed"');
  });

  test('a revoked token does not become valid by being listed again', () => {
    const state = new ClusterState(modules);
    for (const draft of [list('a'), revoke('a'), list('a')]) refusalOf(state, draft);
    expect(revokedIn(state)).toEqual(['a']);
  });

  test('a full list drops expired tokens, and keeps those that were revoked', () => {
    const state = new ClusterState(modules);
    for (let n = 0; n < tokensMax; n++) refusalOf(state, list(`t${n}`));
    refusalOf(state, revoke('t0'));
    const token = { id: 'new', name: 'new', rights: ['metrics'] as const, expiresMs: 3 * dayMs, listedBy: 'operator' };
    expect(refusalOf(state, { kind: 'tokenList', token }, dayMs - 1)).toContain('lists 1000 tokens');
    expect(refusalOf(state, { kind: 'tokenList', token }, 2 * dayMs)).toBeUndefined();
    expect([...state.of(tokens).keys()]).toEqual(['t0', 'new']);
  });
});

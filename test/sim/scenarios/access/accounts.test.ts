import { describe, expect, test } from 'vitest';
import type { Verifier } from '../../../../node/features/accounts/module.ts';
import { accounts, accountsMax } from '../../../../node/features/accounts/module.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { apply } from '../../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../../node/kernel/state/cluster-state.ts';
import { encodeState, loadState } from '../../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../../node/modules.ts';
import { Cluster } from '../../cluster.ts';

const verifier = (key: string): Verifier => ({
  salt: 's'.repeat(22),
  publicKey: key.padEnd(43, '_'),
  stamp: 't'.repeat(16),
});
const account = (name: string, key = name) => ({
  name,
  login: 'admin',
  role: 'task' as const,
  verifier: verifier(key),
});

describe('accounts', () => {
  test('changes of accounts survive the loss of the leader and a restart of all nodes', () => {
    const cluster = new Cluster('accounts', { nodes: 3 }).begin();
    const { world } = cluster;
    const ask = (operation: Operation) => cluster.ask(world.nodes.find((node) => node !== first) ?? '', operation);
    const first = cluster.leader;
    expect(ask({ type: 'removeAccount', name: 'a' })).toMatchObject({ error: { code: 'accountUnknown' } });
    for (const name of ['a', 'b', 'c']) expect(ask({ type: 'addAccount', account: account(name) }).ok).toBe(true);
    world.crash(first, 'noticed');
    expect(ask({ type: 'removeAccount', name: 'b' }).ok).toBe(true);
    expect(ask({ type: 'setAccountPassword', name: 'c', verifier: verifier('new') }).ok).toBe(true);
    expect(ask({ type: 'addAccount', account: account('a', 'x') })).toMatchObject({ error: { code: 'accountExists' } });
    expect(ask({ type: 'addAccount', account: account('d', 'a') })).toMatchObject({
      error: { message: expect.stringContaining('"a" has the same login and the same password') },
    });
    for (const node of world.nodes) if (node !== first) world.crash(node, 'noticed');
    for (const node of world.nodes) world.restart(node);
    cluster.settle();
    expect(cluster.ask(first, { type: 'accounts', consistency: 'leader' })).toMatchObject({
      result: [account('a'), account('c', 'new')],
    });
  });

  test('a snapshot keeps the accounts, whose number is limited', () => {
    const [state, copy] = [new ClusterState(modules), new ClusterState(modules)];
    for (let n = 0; n <= accountsMax; n++) apply(state, { kind: 'accountAdd', account: account(`a${n}`), atMs: n }, n);
    loadState(copy, encodeState(state));
    expect(copy.of(accounts).size).toBe(accountsMax);
    expect(copy.of(accounts)).toEqual(state.of(accounts));
  });
});

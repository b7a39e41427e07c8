import { describe, expect, test } from 'vitest';
import { tokens } from '../../../../node/features/tokens/module.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { encodeRequester } from '../../../../node/kernel/model/requester.ts';
import type { Node } from '../../../../node/node.ts';
import { Cluster } from '../../cluster.ts';

test('a node that restarts without a majority still refuses a token that was revoked just before', () => {
  const cluster = new Cluster('revoked', { nodes: 3 }, { agents: 1 }).begin();
  const { world } = cluster;
  const token = { id: 'one', name: 'feed', role: 'read', expiresMs: 2 ** 42, listedBy: 'anna' } as const;
  const isRevokedAt = (node: string): boolean => (world.host(node).node as Node).state.of(tokens).isRevoked(token.id);
  expect(cluster.ask(cluster.leader, { type: 'listToken', token }).ok).toBe(true);
  expect(cluster.ask(cluster.leader, { type: 'revokeToken', token: 'feed', revokedBy: 'anna' }).ok).toBe(true);
  world.runUntil(() => world.nodes.every(isRevokedAt), 1_000, 'the revocation on every node');
  // Time for a write, and far less than `commitKeptMsMax`.
  world.runFor(100);
  for (const node of world.nodes) world.crash(node);
  const refuses = world.nodes.map((node) => {
    world.restart(node);
    world.runFor(2_000);
    const isRevoked = isRevokedAt(node);
    world.crash(node);
    return isRevoked;
  });
  expect(refuses).toEqual([true, true, true]);
});

describe('a command with a revoked token', () => {
  const put: Operation = { type: 'kvPut', key: 'k', value: new Uint8Array(1) };
  const revoke: Operation = { type: 'revokeToken', token: 'one', revokedBy: 'anna' };
  const refused = { error: { code: 'tokenInvalid' } };

  function begin() {
    const cluster = new Cluster('waiting', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const token = { id: 'one', name: 'feed', role: 'admin', expiresMs: 2 ** 42, listedBy: 'anna' } as const;
    cluster.ask(leader, { type: 'listToken', token });
    const askWith = (tokenId: string, node: string, operation: Operation) => {
      const requester = encodeRequester({ name: 'feed', tokenId, address: '', node, requestId: 'r' });
      const asked = world.request(node, operation, undefined, undefined, requester);
      world.runUntil(() => asked.state !== 'waiting', 20_000, 'the answer');
      return asked.outcome;
    };
    return { cluster, world, leader, follower: world.nodes.find((node) => node !== leader) ?? '', askWith };
  }

  test('is refused by a new node that took it before it had the log', () => {
    const { cluster, world, leader, askWith } = begin();
    cluster.ask(leader, revoke);
    const node = world.addNode(0, undefined, 0);
    world.runUntil(() => world.host(node).node !== undefined, 5_000, 'the start');
    expect(askWith('one', node, put)).toMatchObject(refused);
    expect(askWith('other', node, put)).toMatchObject({ ok: true });
  });

  test.each(['kvPut', 'lead'])('is refused by the leader if the entry node lags behind: %s', (type) => {
    const { world, leader, follower, askWith } = begin();
    world.request(leader, revoke);
    // The leader applies the revocation first, and the follower hears of the commit only later.
    world.runUntil(() => (world.host(leader).node as Node).state.of(tokens).isRevoked('one'), 1_000, 'the revocation');
    expect((world.host(follower).node as Node).state.of(tokens).isRevoked('one')).toBe(false);
    expect(askWith('one', follower, type === 'lead' ? { type, node: follower } : put)).toMatchObject(refused);
  });

  test('keeps its result if it took effect before the revocation and only its answer was lost', () => {
    const { world, leader, follower, askWith } = begin();
    const crashAtRevocation = (): void => {
      if ((world.host(leader).node as Node).state.of(tokens).isRevoked('one')) world.crash(leader);
      else world.timeline.after(0.01, crashAtRevocation);
    };
    crashAtRevocation();
    expect(askWith('one', follower, revoke)).toMatchObject({ ok: true });
  });

  test('still gets into the audit trail if it is the note of a change that has happened', () => {
    const { cluster, leader, askWith } = begin();
    cluster.ask(leader, revoke);
    const details = { agent: 'a', type: 't', flow: 'f', run: 'r1', by: 'feed' };
    const note = { event: 'runCancelled', key: 'r1', text: 'cancelled', details } as const;
    expect(askWith('one', leader, { type: 'noteRun', note })).toMatchObject({ ok: true });
  });
});

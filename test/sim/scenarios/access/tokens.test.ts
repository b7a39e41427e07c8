import { expect, test } from 'vitest';
import type { Node } from '../../../../node/core/node.ts';
import { Cluster } from '../../cluster.ts';

test('a node that restarts without a majority still refuses a token that was revoked just before', () => {
  const cluster = new Cluster('revoked', { nodes: 3 }, { agents: 1 }).begin();
  const { world } = cluster;
  const token = { id: 'one', name: 'feed', role: 'read', expiresMs: 2 ** 42, listedBy: 'anna' } as const;
  const isRevokedAt = (node: string): boolean => (world.host(node).node as Node).isRevoked(token.id);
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

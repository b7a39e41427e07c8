import { expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

const secretHash = 'a'.repeat(64);
const clusterKey = 'k'.repeat(43);

test('the key of an invitation survives its leader and shows nowhere else, and checks spend no use', () => {
  const settings = { compactEntries: 5, keptEntries: 0 };
  const cluster = new Cluster('join-checks', { nodes: 3, settings }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const sponsor = world.nodes.find((node) => node !== leader) ?? '';
  const redeem = (node: string, checksOnly: boolean) =>
    cluster.ask(sponsor, { type: 'redeemInvitation', id: 'i', secretHash, node, name: node, checksOnly });
  const invitation = { id: 'i', secretHash, clusterKey, uses: 1, mayVote: true, invitedBy: 'alice' };
  const made = cluster.ask(sponsor, { type: 'invite', invitation, validMs: 600_000 });
  expect([redeem('a', true).ok, redeem('b', true).ok]).toEqual([true, true]);

  for (const node of world.nodes) world.crash(node);
  for (const node of world.nodes) if (node !== leader) world.restart(node);
  world.runFor(10_000);
  expect(cluster.ask(sponsor, { type: 'invitationKey', id: 'i', consistency: 'leader' })).toMatchObject({
    result: { clusterKey },
  });
  expect(redeem('b', false).ok).toBe(true);
  expect([redeem('a', true), redeem('b', true)]).toMatchObject([{ error: { code: 'invitationUsedUp' } }, { ok: true }]);
  const listed = cluster.ask(sponsor, { type: 'invitations', consistency: 'leader' });
  expect(JSON.stringify([made, listed, world.reports.get(sponsor)])).not.toContain(clusterKey);
});

import { expect, test } from 'vitest';
import type { StatusView } from '../../../../../node/kernel/interface/operation.ts';
import { AsInvited } from '../../../../../sim/checkers/anytime/access/as-invited.ts';
import { joined, report, votersAre } from '../../planted.ts';

/** An invitation for one node that may not vote, good until 101 ms. n4 and n5 have shown its secret, n6 another one. */
function invited(): AsInvited {
  const checker = new AsInvited();
  const invitation = { id: 'i', secretHash: 's', uses: 1, site: 'eu', mayVote: false, invitedBy: 'operator' };
  checker.asked('n1', 'q', { type: 'invite', invitation, validMs: 100 });
  checker.reported('n1', report(1, 'invitationCreated', { id: 'i' }));
  for (const [node, secretHash] of Object.entries({ n4: 's', n5: 's', n6: 'x' }))
    checker.asked('n1', 'q', { type: 'redeemInvitation', id: 'i', secretHash, node, name: node });
  return checker;
}

const redeemed = (index: number, node: string, atMs = 100) => ({
  ...report(index, 'invitationRedeemed', { id: 'i', node }),
  atMs,
});

test.each([
  ['beyond its 1 uses', [redeemed(2, 'n4'), joined(3, 'n4'), redeemed(2, 'n4')], redeemed(4, 'n5')],
  ['after the end', [], redeemed(2, 'n4', 101)],
  ['after the end', [report(2, 'invitationWithdrawn', { id: 'i' })], redeemed(3, 'n4')],
  ['without the secret', [], redeemed(2, 'n6')],
  ['did not admit it', [redeemed(2, 'n4')], joined(3, 'n5')],
  ['makes n4 a voter', [redeemed(2, 'n4'), votersAre(3, 'n1')], votersAre(4, 'n1', 'n4')],
])('an entry is a violation: %s', (what, right, wrong) => {
  const checker = invited();
  for (const one of right) checker.reported('n1', one);
  expect(() => checker.reported('n1', wrong)).toThrow(what);
});

test('a newcomer on another site is a violation', () => {
  const result = { nodes: [{ id: 'n4', site: 'us', labels: {} }] } as StatusView;
  expect(() => invited().answered('n1', 'q', { type: 'status' }, { ok: true, result })).toThrow('lists n4 on us');
});

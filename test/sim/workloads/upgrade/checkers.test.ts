import { expect, test } from 'vitest';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import { KnownVersion } from '../../../../sim/workloads/upgrade/workload.ts';
import type { LedgerMember } from '../../../../sim/world/oracle/ledger.ts';
import { report } from '../../invariants/planted.ts';

/** Raises the log to version 13 while n1, whose first start knew version 12 and its second one 13, is this member. */
function raiseWith(member: Omit<LedgerMember, 'draining'>, isRemoved = false): void {
  const checker = new KnownVersion(new Map([['n1', { ...member, draining: false }]]));
  for (const boot of [1, 2])
    checker.sent('n1', 'c', { type: 'hello', body: { boot, profile: { logVersion: boot + 11 } } } as Message);
  if (isRemoved) checker.asked('n2', 'q1', { type: 'removeNode', node: 'n1', removedBy: 'operator' });
  checker.reported('n2', report(9, 'logVersionRaised', { version: 13 }));
}

test('the version may rise when the previous release was replaced, or its node is being removed', () => {
  expect(() => raiseWith({ boot: 2, membership: 'alive' })).not.toThrow();
  expect(() => raiseWith({ boot: 1, membership: 'dead' }, true)).not.toThrow();
});

test.each(['alive', 'dead', 'left'] as const)(
  'a version that a member does not know is a violation: %s',
  (membership) => {
    expect(() => raiseWith({ boot: 1, membership })).toThrow('raises the log to version 13, and n1 knows only 12');
  },
);

import { expect, test } from 'vitest';
import { entryKinds } from '../../../../../consensus/entry.ts';
import { writeEntry } from '../../../../../node/core/log/records.ts';
import { type Command, type Draft, encodeCommand } from '../../../../../node/core/state-machine/command.ts';
import type { Message } from '../../../../../node/core/wire/message.ts';
import { ReadableLog } from '../../../../../sim/checkers/anytime/upgrade/readable-log.ts';
import type { LedgerMember } from '../../../../../sim/oracle/ledger.ts';
import { report } from '../../planted.ts';

const put = (index: number, draft: Draft) =>
  writeEntry({ index, term: 1, kind: entryKinds.command, data: encodeCommand({ ...draft, atMs: 1 } as Command) });
const raise = (version: number): Draft => ({ kind: 'logVersionRaise', version });
const timeouts: Draft = { kind: 'timeoutsSet', profile: 'wan' } as Draft;

/** Raises the log to version 3 while n1, whose first start knew version 2 and its second one 3, is this member. */
function raiseWith(member: Omit<LedgerMember, 'draining'>, isRemoved = false): void {
  const checker = new ReadableLog(new Map([['n1', { ...member, draining: false }]]));
  for (const boot of [1, 2])
    checker.sent('n1', 'c', { type: 'hello', body: { boot, profile: { logVersion: boot + 1 } } } as Message);
  if (isRemoved) checker.asked('n2', 'q1', { type: 'removeNode', node: 'n1', removedBy: 'operator' });
  checker.reported('n2', report(9, 'logVersionRaised', { version: 3 }));
}

test('a command may follow the entry that raises the log to its version', () => {
  new ReadableLog(new Map()).durable('n1', [put(1, raise(4)), put(2, timeouts)]);
});

test('a command before that entry, or under a lower version, is a violation', () => {
  const checker = new ReadableLog(new Map());
  checker.durable('n1', [put(1, raise(3)), put(5, raise(4))]);
  expect(() => checker.durable('n2', [put(4, timeouts)])).toThrow(
    'n2 stores timeoutsSet at 4, before the log has version 4',
  );
});

test('the version may rise when the older program was replaced, has left, or is being removed', () => {
  raiseWith({ boot: 2, membership: 'alive' });
  raiseWith({ boot: 1, membership: 'left' });
  raiseWith({ boot: 1, membership: 'dead' }, true);
});

test.each(['alive', 'dead'] as const)(
  'a version that a member does not know is a violation, if it is %s',
  (membership) => {
    expect(() => raiseWith({ boot: 1, membership })).toThrow('raises the log to version 3, and n1 knows only 2');
  },
);

import { expect, test } from 'vitest';
import type { Message } from '../../../../node/kernel/wire/message.ts';
import { Readmitted } from '../../../../sim/checkers/anytime/readmitted.ts';
import { ledgerOf, message, received, report } from '../planted.ts';

interface Restart {
  everyMs?: number;
  /** What the log says after it admitted start 1. */
  decided?: ReturnType<typeof report>[];
  startsAtMs?: number;
  proposedMs?: number;
  ends?: boolean;
  isElectedLate?: boolean;
}

/** n3 answers n1 every `everyMs` for ten seconds, in which its start 2 begins. Then n1 applies an entry. */
function restart({ everyMs = 400, decided = [], startsAtMs = 0, proposedMs = 10_000, ...how }: Restart): void {
  let nowMs = 0;
  const { members } = ledgerOf(report(1, 'memberJoined', { node: 'n3', boot: 1 }), ...decided);
  const checker = new Readmitted(members, { nowMs: () => nowMs, proposedMs: () => proposedMs, leader: () => 'n1' });
  for (; nowMs < 10_000; nowMs += everyMs) {
    if (nowMs >= startsAtMs) checker.sent('n3', 'c', { type: 'hello', body: { boot: 2 } } as Message);
    checker.happened('n1', received('n3', message('appendReply')));
  }
  if (how.ends) checker.ended('n3');
  if (how.isElectedLate) checker.reported('n1', report(8, 'leaderElected'));
  checker.reported('n1', report(9, 'kvChanged', {}));
}

test('an admission or a death ends the earlier start', () => {
  for (const kind of ['memberJoined', 'memberDead'] as const)
    restart({ decided: [report(2, kind, { node: 'n3', boot: kind === 'memberDead' ? 1 : 2 })] });
});

test('a process that is new, often silent or over need not be admitted', () => {
  restart({ startsAtMs: 8_000 });
  restart({ everyMs: 1_000 });
  restart({ ends: true });
});

test('the time before the election does not count', () => {
  restart({ isElectedLate: true });
});

test('an entry that was proposed soon after the restart proves nothing, however late it is committed', () => {
  restart({ proposedMs: 1_000 });
});

test('the earlier start of a node that answers the leader does not stay alive', () => {
  expect(() => restart({})).toThrow(
    'start 2 of n3 has answered n1 for 10000 ms, and at entry 9 the log still lists start 1',
  );
});

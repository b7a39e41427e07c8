import { expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { ExitReasons } from '../../../node/kernel/membership/dead-members.ts';
import type { Peers } from '../../../node/kernel/membership/peers.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';

const body = { node: 'n2', start: '', code: 74, reason: 'the disk: full', endedMs: 1 };

test.each([
  { lacks: 'has not applied its log', isApplied: false, leader: 'n3' },
  { lacks: 'has no leader', isApplied: true, leader: '' },
])('a node that $lacks keeps an exit reason and passes it on later', ({ isApplied, leader }) => {
  const context = { self: 'n1', start: 's', settings: defaultSettings, out: new Outbox(), nowMs: 0 };
  const member = { node: 'n2', boot: 1, start: 'first', membership: 'alive' };
  const members = new Map(isApplied ? [['n2', member]] : []);
  const log = {
    leader,
    isReady: () => false,
    state: { members, sessionOf: () => (members.size > 0 ? 'session' : undefined) },
    raft: { configuration: () => ({ voters: ['n1', 'n2', 'n3'], learners: [] }) },
  };
  const peers = { bootOf: () => 2, canReach: () => true } as unknown as Peers;
  const exits = new ExitReasons(context as unknown as Context, log as unknown as ReplicatedLog, peers);
  exits.onEnded('n2', body);
  context.nowMs += 60_000;
  exits.tick();
  log.leader = 'n3';
  members.set('n2', member);
  exits.tick();
  expect(context.out.take()).toEqual([]);
  member.membership = 'dead';
  exits.tick();
  expect(context.out.take()).toMatchObject([{ to: 'n3', message: { type: 'ended', body } }]);
});

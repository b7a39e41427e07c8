import { describe, expect, test } from 'vitest';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import type { Message } from '../../../node/kernel/wire/message.ts';
import {
  AnsweringVoters,
  EnoughVoters,
  HeardAlive,
  JustlyDead,
  KeptPledge,
  OneCluster,
  Readmitted,
} from '../../../sim/invariants/membership.ts';
import { ledgerOf, message, putVoters, received, report, votersAre } from './planted.ts';

describe('anytime-one-cluster', () => {
  test('frames of one cluster, and from before there is one, are accepted', () => {
    const checker = new OneCluster();
    checker.sent('n1', '', message('probe'));
    expect(checker.cluster).toBeUndefined();
    checker.sent('n1', 'a', message('probe'));
    checker.sent('n2', 'a', message('probe'));
    checker.sent('n3', '', message('probe'));
    expect(checker.cluster).toBe('a');
  });

  test('a second cluster id on any frame is a violation', () => {
    const checker = new OneCluster();
    checker.sent('n1', 'a', message('probe'));
    expect(() => checker.sent('n2', 'b', message('probe'))).toThrow(
      'n2 speaks for cluster b, but there is a, first seen from n1',
    );
  });
});

describe('anytime-kept-pledge', () => {
  const pledge = (founder: string) => writeJson(keys.pledge, founder);

  /** n3 has started with a pledge to this founder on its disk. */
  function pledgedTo(founder: string): KeptPledge {
    const checker = new KeptPledge(() => pledge(founder).value);
    checker.started('n3');
    return checker;
  }

  test.each(['', 'n3', 'n2'])('a node whose pledge is "%s" may pledge to n2', (founder) => {
    expect(() => pledgedTo(founder).durable('n3', [pledge('n2')])).not.toThrow();
  });

  test.each([
    ['has given it back', received('n1', message('foundRelease'))],
    ['is removed', received('n4', message('removed', { node: 'n1' }))],
  ])('a pledge may be replaced when its founder %s', (_what, event) => {
    const checker = pledgedTo('n1');
    checker.happened('n3', event);
    checker.durable('n3', [pledge('n2')]);
    expect(() => checker.durable('n3', [pledge('')])).toThrow('n3 changed its pledge from n2 to nobody');
  });

  test('a pledge from before a restart that another one replaces is a violation', () => {
    const checker = pledgedTo('n1');
    checker.happened('n3', received('n2', message('foundRelease')));
    expect(() => checker.durable('n3', [pledge('n2')])).toThrow(
      'n3 changed its pledge from n1 to n2, though n1 had not released it',
    );
  });

  test('a release does not cover a later pledge to the same founder', () => {
    const checker = pledgedTo('n1');
    checker.happened('n3', received('n1', message('foundRelease')));
    checker.durable('n3', [pledge('')]);
    checker.durable('n3', [pledge('n1')]);
    expect(() => checker.durable('n3', [pledge('n2')])).toThrow('n3 changed its pledge from n1 to n2');
  });
});

describe('anytime-enough-voters', () => {
  /** The voters change from one group to the next. */
  function change(...groups: string[][]): void {
    const checker = new EnoughVoters();
    for (const [i, voters] of groups.entries()) checker.reported('n1', votersAre(i + 1, ...voters));
  }

  test('voters may be added, and removed if enough are left', () => {
    change(['n1', 'n2'], ['n1', 'n2', 'n3'], ['n1', 'n2', 'n3', 'n4'], ['n1', 'n2', 'n4']);
    change(['n1', 'n2'], ['n1']);
  });

  test('an operator may remove one of three voters, and no other one goes with that excuse', () => {
    const checker = new EnoughVoters();
    checker.asked('n1', 'q1', { type: 'removeNode', node: 'n2', removedBy: 'operator' });
    for (const [i, voters] of [
      ['n1', 'n2', 'n3'],
      ['n1', 'n3'],
      ['n1', 'n3', 'n4'],
    ].entries())
      checker.reported('n1', votersAre(i + 1, ...voters));
    expect(() => checker.reported('n1', votersAre(4, 'n1', 'n4'))).toThrow('removes n3');
  });

  test('one of three voters that is removed is a violation', () => {
    expect(() => change(['n1', 'n2', 'n3'], ['n1', 'n3'])).toThrow('entry 2 removes n2 from three voters');
  });
});

describe('anytime-answering-voters', () => {
  /** Three voters: the leader n1 hears n2, and has not heard n3 for a second. */
  function withSilentVoter() {
    let nowMs = 0;
    const checker = new AnsweringVoters(() => nowMs);
    const commit = (index: number, voters: string[]): void =>
      checker.queued('n1', { type: 'report', report: votersAre(index, ...voters) });
    const write = (node: string, index: number, voters: string[], term = 2): void =>
      checker.queued(node, { type: 'persist', id: index, writes: [putVoters(index, term, voters)] });
    checker.started('n1');
    commit(1, ['n1', 'n2', 'n3']);
    checker.happened('n1', received('n3', message('appendReply')));
    nowMs += 1_000;
    checker.happened('n1', received('n2', message('appendReply')));
    return { commit, write, pass: (ms: number) => (nowMs += ms) };
  }

  test('the removal of a voter that the majority needs is a violation', () => {
    const { write } = withSilentVoter();
    expect(() => write('n1', 2, ['n1', 'n3'])).toThrow(
      'n1 removes the voter n2, though of the remaining 2 it does not hear n3',
    );
  });

  test('a leader may remove a silent voter, and a follower may store that entry', () => {
    const { write } = withSilentVoter();
    for (const node of ['n1', 'n2']) expect(() => write(node, 2, ['n1', 'n2'])).not.toThrow();
  });

  test('a removal is judged once, and the entries of an earlier term are not judged', () => {
    const { write, pass } = withSilentVoter();
    write('n1', 2, ['n1', 'n2']);
    pass(1_000);
    expect(() => write('n1', 3, ['n1', 'n2'])).not.toThrow();
    expect(() => write('n3', 4, ['n2', 'n3'], 1)).not.toThrow();
  });

  test('a voter that was just added counts as answering', () => {
    const { commit, write } = withSilentVoter();
    write('n1', 2, ['n1', 'n2', 'n3', 'n4']);
    commit(2, ['n1', 'n2', 'n3', 'n4']);
    expect(() => write('n1', 3, ['n1', 'n3', 'n4'])).not.toThrow();
  });
});

describe('anytime-justly-dead', () => {
  /** n1 declares n3 dead `calmMs` after the last fault, because n2 suspects it. */
  function declareDead({ calmMs = 60_000, off = '', cut = '', committedAfterMs = 0 }): void {
    let nowMs = 5_000;
    const isRunning = (node: string): boolean => node !== off;
    const checker = new JustlyDead({
      nowMs: () => nowMs,
      proposedMs: () => nowMs - committedAfterMs,
      isRunning,
      reaches: (from, to) => cut !== `${from}>${to}`,
    });
    checker.acted({ kind: 'mend', node: 'world', text: 'all cuts heal' });
    nowMs += calmMs;
    checker.acted({ kind: 'phase', node: 'world', text: 'everything heals' });
    checker.reported('n1', report(9, 'memberDead', { node: 'n3', accusers: ['n2'] }));
  }

  test('a node that is off, out of reach, or was in trouble a moment ago may be declared dead', () => {
    declareDead({ off: 'n3' });
    declareDead({ cut: 'n3>n2' });
    declareDead({ cut: 'n2>n3' });
    declareDead({ calmMs: 3_000 });
    declareDead({ committedAfterMs: 59_000 });
  });

  test('a node that runs and is reached all the time is not dead', () => {
    expect(() => declareDead({})).toThrow('entry 9 declares a node dead without a reason: n3 runs, and n2 reach it');
    expect(() => declareDead({ cut: 'n1>n3' })).toThrow('without a reason');
  });
});

describe('anytime-heard-alive', () => {
  /** n1 declares n3 dead, which has answered it every `everyMs` for ten seconds. */
  function declareDead({
    everyMs = 400,
    closes = false,
    watchesAll = true,
    committedLate = false,
    leader = 'n1',
  }): void {
    let nowMs = 0;
    const checker = new HeardAlive({
      nowMs: () => nowMs,
      proposedMs: () => (committedLate ? 100 : nowMs),
      leader: () => leader,
      watchesAll: () => watchesAll,
    });
    for (; nowMs < 10_000; nowMs += everyMs) checker.happened('n1', received('n3', message('appendReply')));
    if (closes) checker.happened('n1', { type: 'disconnected', node: 'n3' });
    checker.reported('n1', report(9, 'memberDead', { node: 'n3' }));
  }

  test('a member may be declared dead by an entry that was proposed before it answered', () => {
    declareDead({ committedLate: true });
  });

  test('a member that was silent, or that the leader does not watch, may be declared dead', () => {
    declareDead({ everyMs: 1_000 });
    declareDead({ closes: true });
    declareDead({ watchesAll: false });
  });

  test('an entry that a follower applies first is not judged by what the follower hears', () => {
    declareDead({ leader: 'n2' });
  });

  test('a member that answers the leader all the time is not dead', () => {
    expect(() => declareDead({})).toThrow('entry 9 declares n3 dead, which has answered n1 for 10000 ms');
  });
});

describe('anytime-readmitted', () => {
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
});

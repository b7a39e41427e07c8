import { describe, expect, test } from 'vitest';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import {
  CommittedByMajority,
  ElectedByMajority,
  MatchedReply,
  OneLeaderPerTerm,
  SoundRelay,
} from '../../../sim/invariants/raft.ts';
import { entry, message, putEntry, putVoters, received } from './planted.ts';

describe('anytime-one-leader-per-term', () => {
  const append = (term: number) => message('appendRequest', { term });

  test('one leader per term is accepted, and the one of the highest term is the leader', () => {
    const checker = new OneLeaderPerTerm();
    checker.sent('n1', 'c', append(1));
    checker.sent('n2', 'c', append(2));
    checker.sent('n1', 'c', append(1));
    checker.sent('n3', 'c', message('voteRequest', { term: 3 }));
    expect(checker.leader).toEqual({ node: 'n2', term: 2 });
    expect(checker.terms).toBe(2);
  });

  test('a second sender of append requests in a term is a violation', () => {
    const checker = new OneLeaderPerTerm();
    checker.sent('n2', 'c', append(2));
    expect(() => checker.sent('n3', 'c', append(2))).toThrow('n2 and n3 both led term 2');
  });
});

describe('anytime-elected-by-majority', () => {
  const abc = ['n1', 'n2', 'n3'];
  const five = [...abc, 'n4', 'n5'];
  const snapshotOf = (voters: string[]): Write =>
    writeJson(keys.snapshot, { index: 1, term: 1, configuration: { voters, learners: [] }, parts: 0 });

  /** Lets n2 send this reply to n1, which then leads term 2 with these records and an entry at index 2 on its disk. */
  function lead(records: Write[], reply: { term?: number; pre?: boolean; granted?: boolean } = {}): void {
    const disk = [...records, putEntry(2, 1)];
    const checker = new ElectedByMajority((_node, key) => disk.find((write) => write.key === key)?.value);
    checker.sent('n2', 'c', message('voteReply', { term: 2, ...reply }), 'n1');
    checker.sent('n1', 'c', message('appendRequest', { term: 2, previousIndex: 2 }), 'n2');
  }

  test('two votes of three elect a leader', () => {
    expect(() => lead([putVoters(1, 1, abc)])).not.toThrow();
  });

  test.each([{ pre: true }, { granted: false }, { term: 1 }])('a reply with %j is no vote', (reply) => {
    expect(() => lead([putVoters(1, 1, abc)], reply)).toThrow('n1 leads term 2 with the votes of 1 of 3 voters (n1)');
  });

  test("the last voters in the leader's log count, or else those of its snapshot", () => {
    expect(() => lead([snapshotOf(five)])).toThrow('2 of 5 voters');
    expect(() => lead([snapshotOf(five), putVoters(2, 1, abc)])).not.toThrow();
  });
});

describe('anytime-matched-reply', () => {
  /** A reply of n2. Its leader n1 has restarted between the terms 1 and 2, and the requests were reordered. */
  function reply(to: string, body: { term: number; round: number }): void {
    const checker = new MatchedReply();
    checker.started('n2');
    for (const round of [4, 3, 5]) checker.happened('n2', received('n1', message('appendRequest', { term: 2, round })));
    checker.happened('n2', received('n1', message('appendRequest', { term: 1, round: 9 })));
    checker.sent('n2', 'c', message('appendReply', body), to);
  }

  test.each([0, 3, 5])('a reply may name no round, or one of its term: %i', (round) => {
    expect(() => reply('n1', { term: 2, round })).not.toThrow();
  });

  test('a reply with a round of another term or another sender is a violation', () => {
    expect(() => reply('n1', { term: 2, round: 9 })).toThrow('n2 answers round 9 of term 2');
    expect(() => reply('n1', { term: 1, round: 4 })).toThrow('n2 answers round 4 of term 1');
    expect(() => reply('n3', { term: 2, round: 4 })).toThrow('has not received from n3');
  });

  test('the reply to a chunk of a snapshot is judged in the same way', () => {
    const checker = new MatchedReply();
    checker.started('n2');
    checker.happened('n2', received('n1', message('snapshotChunk', { term: 1, round: 9 })));
    const replyIn = (term: number) => () => checker.sent('n2', 'c', message('snapshotReply', { term, round: 9 }), 'n1');
    expect(replyIn(1)).not.toThrow();
    expect(replyIn(2)).toThrow('n2 answers round 9 of term 2');
  });
});

describe('anytime-sound-relay', () => {
  /** Lets the relay of x and y report on entry 7, after x has confirmed that entry and y the given one. */
  function report(ofY: number | undefined, listed: string[]): void {
    const checker = new SoundRelay();
    const confirm = (learner: string, matchIndex: number): void => {
      const body = { term: 2, round: 1, success: true, matchIndex, conflictIndex: 0, conflictTerm: 0 };
      checker.sent(learner, 'c', { type: 'appendReply', body }, 'relay');
    };
    checker.sent('leader', 'c', { type: 'relay', body: { term: 2, serial: 5, children: ['x', 'y'] } }, 'relay');
    confirm('x', 7);
    if (ofY !== undefined) confirm('y', ofY);
    const children = listed.map((id) => ({ id, matchIndex: 0, ageMs: 900 }));
    const rest = { serial: 5, matchIndex: 7, ageMs: 200 };
    checker.sent('relay', 'c', { type: 'relayReport', body: { term: 2, children, rest } }, 'leader');
  }

  test('a report may leave out the learners that have confirmed its index, and must list the others', () => {
    expect(() => report(7, [])).not.toThrow();
    expect(() => report(6, ['y'])).not.toThrow();
    expect(() => report(6, [])).toThrow('relay reports that y has entry 7, but that confirmed only 6');
    expect(() => report(undefined, [])).toThrow('never answered it');
  });
});

describe('anytime-committed-by-majority', () => {
  const abc = ['n1', 'n2', 'n3'];
  const putTerm = (term: number) => writeJson(keys.hardState, { term, vote: '' });
  const putSnapshot = (index: number, term: number, voters: string[]) =>
    writeJson(keys.snapshot, { index, term, configuration: { voters, learners: [] }, base: { index, term }, parts: 0 });
  const append = (term: number, commitIndex: number, entries: ReturnType<typeof entry>[] = []) =>
    message('appendRequest', { term, commitIndex, entries });

  /** n1, n2 and n3 vote and are in term 1. n1 and n2 have an entry of that term at index 2, and n1 one at index 3. */
  function begun(): CommittedByMajority {
    const checker = new CommittedByMajority();
    for (const node of abc) checker.durable(node, [putTerm(1), putVoters(1, 1, abc)]);
    for (const node of ['n1', 'n2']) checker.durable(node, [putEntry(2, 1)]);
    checker.durable('n1', [putEntry(3, 1)]);
    return checker;
  }

  /** A leader may count by voters that it is still writing, so its claim is judged after its next two writes. */
  function writeTwice(checker: CommittedByMajority, node: string): void {
    for (const index of [10, 11]) checker.durable(node, [putEntry(index, 9)]);
  }

  test('an entry on the disks of a majority is committed', () => {
    const checker = begun();
    checker.sent('n1', 'c', append(1, 2));
    expect(checker.commitIndex).toBe(2);
    expect(() => writeTwice(checker, 'n1')).not.toThrow();
  });

  test('an entry on the disks of a minority is not committed', () => {
    const checker = begun();
    checker.sent('n1', 'c', append(1, 3));
    expect(() => writeTwice(checker, 'n1')).toThrow(
      'index 3 of term 1 committed, which arrived on the disks of 1 of 3',
    );
  });

  test('a write that ends after the claim does not justify it', () => {
    const checker = begun();
    checker.sent('n1', 'c', append(1, 3));
    checker.durable('n2', [putEntry(3, 1)]);
    expect(() => writeTwice(checker, 'n1')).toThrow('1 of 3 voters (n1)');
  });

  test('an entry that a later leader copied to a majority is not committed', () => {
    const checker = begun();
    checker.durable('n2', [putTerm(2)]);
    checker.durable('n2', [putEntry(3, 1)]);
    checker.sent('n1', 'c', append(2, 3));
    expect(() => writeTwice(checker, 'n1')).toThrow('1 of 3 voters (n1) in that term');
  });

  test('added voters count from their own entry on', () => {
    const checker = begun();
    const five = [...abc, 'n4', 'n5'];
    for (const node of abc) checker.durable(node, [putVoters(4, 1, five)]);
    for (const node of ['n1', 'n2']) checker.durable(node, [putEntry(5, 1)]);
    checker.sent('n1', 'c', append(1, 5));
    expect(() => writeTwice(checker, 'n1')).toThrow('2 of 5 voters');
  });

  test('the removal of a voter may commit the entries before it, also while it is being written', () => {
    const checker = begun();
    checker.sent('n1', 'c', append(1, 3));
    checker.durable('n1', [putEntry(4, 1)]);
    expect(() => checker.durable('n1', [putVoters(5, 1, ['n1'])])).not.toThrow();
    expect(checker.commitIndex).toBe(3);
  });

  test('a follower may have a snapshot of entries that its leader commits by such a removal', () => {
    const checker = begun();
    checker.sent('n1', 'c', append(1, 3));
    expect(() => checker.durable('n2', [putSnapshot(3, 1, abc)])).not.toThrow();
    expect(() => checker.durable('n2', [putSnapshot(4, 1, abc)])).toThrow('which is not committed');
  });

  test('a claim outlives a leader that lost such a removal, if every majority has one of its disks', () => {
    const four = [...abc, 'n4'];
    const snapshotAfterCrash = (having: string[], term: number) => () => {
      const checker = new CommittedByMajority();
      for (const node of four) checker.durable(node, [putTerm(1), putVoters(1, 1, four)]);
      for (const node of having) checker.durable(node, [putEntry(2, 1)]);
      checker.sent('n1', 'c', append(1, 2));
      checker.ended('n1');
      checker.durable('n2', [putSnapshot(2, term, four)]);
    };
    expect(snapshotAfterCrash(['n1', 'n2'], 1)).not.toThrow();
    expect(snapshotAfterCrash(['n1', 'n2'], 2)).toThrow('which is not committed');
    expect(snapshotAfterCrash(['n1'], 1)).toThrow('which is not committed');
  });

  test('a snapshot has the term and the members of the committed log', () => {
    const checker = begun();
    checker.sent('n1', 'c', append(1, 2));
    expect(() => checker.durable('n1', [putSnapshot(2, 1, abc)])).not.toThrow();
    expect(() => checker.durable('n1', [putSnapshot(2, 2, abc)])).toThrow('where an entry of 1 stands');
    expect(() => checker.durable('n1', [putSnapshot(2, 1, ['n1'])])).toThrow('with the members');
    expect(() => checker.durable('n1', [putSnapshot(3, 1, abc)])).toThrow('which is not committed');
  });
});

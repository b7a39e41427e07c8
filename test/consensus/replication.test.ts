import { describe, expect, it } from 'vitest';
import { type Entry, entryKinds, type Raft, type RaftMessage } from '../../consensus/raft.ts';
import { Throughput } from '../../consensus/throughput.ts';
import { Cluster } from './cluster.ts';
import { append, elect, logOf, saidTo, settle, single, success } from './single.ts';

const abc = ['a', 'b', 'c'];

/** Lets two nodes exchange messages until both are done. Returns the number of append requests. */
function talk(leader: Raft, follower: Raft, nowMs: number): number {
  let requests = 0;
  for (let round = 0; round < 100; round += 1) {
    const asked = settle(leader);
    for (const body of saidTo(asked, follower.id, 'appendRequest')) {
      requests += 1;
      follower.receive(leader.id, { type: 'appendRequest', body }, nowMs);
    }
    const answers = saidTo(settle(follower), leader.id, 'appendReply');
    if (answers.length === 0) return requests;
    for (const body of answers) leader.receive(follower.id, { type: 'appendReply', body }, nowMs);
  }
  throw new Error('they never come to an end');
}

function terms(raft: Raft): number[] {
  return Array.from({ length: raft.lastIndex }, (_, i) => raft.entry(i + 1)?.term ?? 0);
}

describe('figure 7 of the Raft paper', () => {
  const leaderTerms = [1, 1, 4, 4, 5, 5, 6, 6, 6];
  it.each([
    ['a', 'misses one entry', [1, 1, 4, 4, 5, 5, 6, 6]],
    ['b', 'misses many', [1, 1, 4]],
    ['c', 'has one too many', [1, 1, 4, 4, 5, 5, 6, 6, 6, 6]],
    ['d', 'has entries of a later term', [1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7]],
    ['e', 'has uncommitted ones and misses others', [1, 1, 4, 4, 4, 4]],
    ['f', 'led twice without committing', [1, 1, 2, 2, 2, 3, 3, 3, 3, 3]],
  ])("(%s): a follower that %s gets the leader's log in one round trip per term", (_, __, followerTerms) => {
    const voters = ['leader', 'follower', 'third'];
    const leader = single('leader', logOf(voters, leaderTerms), 7);
    const follower = single('follower', logOf(voters, followerTerms), 7);
    const began = elect(leader, ['third']);
    for (const body of saidTo(began, 'follower', 'appendRequest')) {
      follower.receive('leader', { type: 'appendRequest', body }, 1300);
    }
    for (const body of saidTo(settle(follower), 'leader', 'appendReply')) {
      leader.receive('follower', { type: 'appendReply', body }, 1300);
    }
    const requests = talk(leader, follower, 1300);
    expect(terms(follower)).toEqual([1, ...leaderTerms, 8]);
    expect(terms(follower)).toEqual(terms(leader));
    expect(requests).toBeLessThanOrEqual(5);
    expect(leader.progress().get('follower')?.matchIndex).toBe(11);
  });
});

describe('figure 8 of the Raft paper', () => {
  it('an entry of an older term on a majority is committed only with one of the present term', () => {
    // S1 leads term 4 and has an entry of term 2 that S2 and now S3 have too; S5 has one of term 3.
    const voters = ['s1', 's2', 's3', 's4', 's5'];
    const s1 = single('s1', logOf(voters, [2]), 3);
    const began = elect(s1, ['s2', 's3']);
    expect(s1.term).toBe(4);
    s1.receive('s2', success(began, 's2', 2), 1300);
    s1.receive('s3', success(began, 's3', 2), 1300);
    expect(s1.progress().get('s3')?.matchIndex).toBe(2);
    expect(s1.commitIndex).toBe(0);
    // (d): S5 may still win and overwrite it.
    const s2 = single('s2', logOf(voters, [2]), 4);
    const s5 = single('s5', logOf(voters, [3]), 4);
    const won = elect(s5, ['s3', 's4']);
    for (const body of saidTo(won, 's2', 'appendRequest')) s2.receive('s5', { type: 'appendRequest', body }, 1300);
    for (const body of saidTo(settle(s2), 's5', 'appendReply')) s5.receive('s2', { type: 'appendReply', body }, 1300);
    talk(s5, s2, 1300);
    expect(terms(s2)).toEqual([1, 3, 5]);
    // (e): with its own entry on a majority, S1 commits both.
    const next = settle(s1);
    s1.receive('s2', success(next, 's2', 3), 1300);
    s1.receive('s3', success(next, 's3', 3), 1300);
    expect(s1.commitIndex).toBe(3);
  });
});

describe('a follower', () => {
  const log = logOf(abc, [1, 1, 2]);

  it('a follower accepts duplicate and reordered requests without harm', () => {
    const raft = single('a', log, 2);
    const more = [{ index: 5, term: 2, kind: entryKinds.command, data: Buffer.from('5') }];
    raft.receive('b', append(2, log[3], more), 1);
    raft.receive('b', append(2, log[3], more), 2);
    raft.receive('b', append(2, log[1], log.slice(2, 3)), 3);
    const output = settle(raft);
    expect(raft.lastIndex).toBe(5);
    expect(output.persist).toEqual({ entries: more });
    expect(saidTo(output, 'b', 'appendReply').map((reply) => reply.matchIndex)).toEqual([5, 5, 3]);
  });

  it('a follower moves its commit index only over entries that match', () => {
    const raft = single('a', log, 2);
    raft.receive('b', append(3, log[1], [], 4), 1);
    expect(raft.commitIndex).toBe(2);
    raft.receive('b', append(3, log[3], [], 100), 2);
    expect(raft.commitIndex).toBe(4);
  });

  it("a follower truncates its log and its disk where the leader's log differs", () => {
    const raft = single('a', log, 2);
    const other = [{ index: 3, term: 3, kind: entryKinds.command, data: Buffer.from('other') }];
    raft.receive('b', append(3, log[1], other), 1);
    expect(settle(raft).persist).toEqual({
      hardState: { term: 3, vote: '' },
      truncateFrom: 3,
      truncateThrough: 4,
      entries: other,
    });
  });

  it('a follower that truncates twice before a write names everything that the disk must drop', () => {
    const raft = single('a', log, 2);
    const other = { kind: entryKinds.command, data: Buffer.from('other') };
    raft.receive('b', append(3, log[2], [{ ...other, index: 4, term: 3 }]), 1);
    raft.receive('c', append(4, log[1], [{ ...other, index: 3, term: 4 }]), 2);
    const persist = settle(raft).persist;
    expect(persist).toMatchObject({ truncateFrom: 3, truncateThrough: 4, entries: [{ index: 3, term: 4 }] });
  });

  it('a follower never truncates committed entries for any leader', () => {
    const raft = single('a', log, 2);
    raft.receive('b', append(3, log[3], [], 4), 1);
    const other = [{ index: 3, term: 3, kind: entryKinds.command, data: Buffer.from('other') }];
    raft.receive('b', append(3, log[1], other), 2);
    expect([raft.rejectedCount, raft.lastIndex, raft.entry(3)?.term]).toEqual([1, 4, 1]);
  });

  it('a follower acknowledges entries only when they are on its disk', () => {
    const raft = single('a', log, 2);
    raft.receive('b', append(2, log[3], [{ index: 5, term: 2, kind: 1, data: Buffer.from('5') }]), 1);
    const output = raft.takeOutput();
    expect(output.early).toEqual([]);
    expect(output.persist?.entries.length).toBe(1);
    expect(saidTo(output, 'b', 'appendReply')).toMatchObject([{ success: true, matchIndex: 5 }]);
  });

  it('a follower tells an old leader about the newer term, and does not count it as heard', () => {
    const raft = single('a', log, 5);
    raft.receive('b', append(4, log[3], []), 10);
    expect(saidTo(settle(raft), 'b', 'appendReply')).toMatchObject([{ term: 5, success: false }]);
    expect([raft.leader, raft.hearsQuorum(10)]).toEqual(['', false]);
  });
});

describe('a leader', () => {
  const options = { entriesPerMessageMax: 2, messagesInFlightMax: 3, messageBytesMax: 100 };
  const fill = (raft: Raft, count: number, bytes = 1): void => {
    for (let i = 0; i < count; i += 1) raft.propose(Buffer.alloc(bytes), raft.deadlineMs() - 1);
  };

  it('a leader sends one request at a time while it probes, and several when it knows the match index', () => {
    const raft = single('a', logOf(abc, []), 1, options);
    const began = elect(raft, ['b']);
    fill(raft, 20);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toEqual([]);
    raft.receive('b', success(began, 'b', 2), 1250);
    const requests = saidTo(settle(raft), 'b', 'appendRequest').filter(({ entries }) => entries.length > 0);
    expect(requests.map(({ entries }) => entries.map(({ index }) => index))).toEqual([
      [3, 4],
      [5, 6],
      [7, 8],
    ]);
    expect(settle(raft).early).toEqual([]);
  });

  it('a leader repeats its probe when the connection closes, and does not start at the first entry', () => {
    const raft = single('a', logOf(abc, [1, 1, 1]), 1);
    elect(raft, ['b']);
    raft.peerLost('c', 1250);
    expect(saidTo(settle(raft), 'c', 'appendRequest')).toMatchObject([{ previousIndex: 4, entries: [{ index: 5 }] }]);
  });

  it('a leader repeats its probe when a connection opens, and sends nothing to a follower that is up to date', () => {
    const raft = single('a', logOf(abc, [1, 1, 1]), 1);
    raft.receive('b', success(elect(raft, ['b']), 'b', 5), 1250);
    settle(raft);
    for (const peer of ['b', 'c', 'stranger']) raft.peerConnected(peer, 1250);
    expect(settle(raft).early).toMatchObject([{ to: 'c', message: { body: { entries: [{ index: 5 }] } } }]);
  });

  it('the heartbeat of a read stands in for a lost probe, also if the next read is waiting', () => {
    const raft = single('a', logOf(abc, [1, 1, 1]), 1);
    raft.receive('b', success(elect(raft, ['b']), 'b', 5), 1250);
    settle(raft);
    raft.read(1251);
    const asked = settle(raft);
    expect(saidTo(asked, 'c', 'appendRequest')).toMatchObject([{ previousIndex: 4, entries: [] }]);
    raft.read(1252);
    raft.receive('c', success(asked, 'c', 4), 1252);
    const entries = saidTo(settle(raft), 'c', 'appendRequest').flatMap((request) => request.entries);
    expect(entries).toMatchObject([{ index: 5 }]);
  });

  it('a reply confirms a read although a probe has ended since its request, unless no such request was sent', () => {
    const raft = single('a', logOf(abc, [1, 1, 1]), 1);
    const began = elect(raft, ['b']);
    raft.receive('b', success(began, 'b', 5), 1250);
    settle(raft);
    raft.read(1251);
    const reply = success(settle(raft), 'c', 4) as Extract<RaftMessage, { type: 'appendReply' }>;
    raft.receive('c', success(began, 'c', 5), 1252);
    raft.receive('c', success(began, 'c', 5), 1252);
    raft.receive('c', { ...reply, body: { ...reply.body, round: 1_000 } }, 1252);
    expect(settle(raft).reads).toEqual([]);
    raft.receive('c', reply, 1253);
    expect(settle(raft).reads).toHaveLength(1);
  });

  it('a leader respects the message size, but sends a larger entry alone', () => {
    const raft = single('a', logOf(abc, []), 1, options);
    const began = elect(raft, ['b']);
    fill(raft, 1, 500);
    fill(raft, 2, 60);
    raft.receive('b', success(began, 'b', 2), 1250);
    const requests = saidTo(settle(raft), 'b', 'appendRequest').filter(({ entries }) => entries.length > 0);
    expect(requests.map(({ entries }) => entries.map(({ index }) => index))).toEqual([[3], [4], [5]]);
  });

  it('a leader sends lost entries again as soon as a later reply reveals the loss', () => {
    const raft = single('a', logOf(abc, []), 1);
    raft.receive('b', success(elect(raft, ['b']), 'b', 2), raft.deadlineMs() - 1);
    settle(raft);
    fill(raft, 1);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toMatchObject([{ entries: [{ index: 3 }] }]);
    raft.tick(raft.deadlineMs());
    const heartbeat = settle(raft);
    expect(saidTo(heartbeat, 'b', 'appendRequest')).toMatchObject([{ previousIndex: 2, entries: [] }]);
    raft.receive('b', success(heartbeat, 'b', 2), raft.deadlineMs() - 1);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toMatchObject([{ entries: [{ index: 3 }] }]);
  });

  it('a heartbeat has the whole commit index, of which a follower accepts what the request verifies', () => {
    const raft = single('a', logOf(abc, []), 1);
    const began = elect(raft, ['b']);
    raft.receive('b', success(began, 'b', 2), raft.deadlineMs() - 1);
    raft.receive('c', { ...success(began, 'c', 1) }, raft.deadlineMs() - 1);
    settle(raft);
    fill(raft, 1);
    raft.receive('b', success(settle(raft), 'b', 3), raft.deadlineMs() - 1);
    expect(raft.commitIndex).toBe(3);
    settle(raft);
    raft.tick(raft.deadlineMs());
    const [heartbeat] = saidTo(settle(raft), 'c', 'appendRequest');
    expect(heartbeat).toMatchObject({ previousIndex: 1, commitIndex: 3, entries: [] });
    // Its log has the same length, but is another leader's.
    const follower = single('c', logOf(abc, [1, 1]), 1);
    follower.receive('a', { type: 'appendRequest', body: heartbeat as never }, 5);
    expect([follower.lastIndex, follower.commitIndex]).toEqual([3, 1]);
  });

  it('a leader sends everything again to a follower whose disk lost acknowledged entries', () => {
    const raft = single('a', logOf(abc, []), 1);
    const began = elect(raft, ['b']);
    raft.receive('b', success(began, 'b', 2), raft.deadlineMs() - 1);
    settle(raft);
    raft.tick(raft.deadlineMs());
    const heartbeat = settle(raft);
    expect(saidTo(heartbeat, 'b', 'appendRequest')).toMatchObject([{ previousIndex: 2, entries: [] }]);
    const { type, body } = success(heartbeat, 'b', 0) as Extract<RaftMessage, { type: 'appendReply' }>;
    raft.receive('b', { type, body: { ...body, success: false, conflictIndex: 1 } }, raft.deadlineMs() - 1);
    expect(raft.progress().get('b')?.matchIndex).toBe(0);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toMatchObject([
      { previousIndex: 0, entries: [{ index: 1 }, { index: 2 }] },
    ]);
  });

  it('a leader refuses proposals when too many are uncommitted, and accepts them again later', () => {
    const raft = single('a', logOf(abc, []), 1, { backlogEntriesMax: 4, entryBytesMax: 50, backlogBytesMax: 60 });
    const began = elect(raft, ['b']);
    raft.receive('b', success(began, 'b', 2), raft.deadlineMs() - 1);
    expect(raft.propose(Buffer.alloc(51), 1250)).toEqual({ ok: false, reason: 'tooLarge' });
    expect(raft.propose(Buffer.alloc(40), 1250).ok).toBe(true);
    expect(raft.propose(Buffer.alloc(40), 1250)).toEqual({ ok: false, reason: 'backlogFull' });
    fill(raft, 3);
    expect(raft.propose(Buffer.alloc(1), 1250)).toEqual({ ok: false, reason: 'backlogFull' });
    raft.receive('b', success(settle(raft), 'b', 6), raft.deadlineMs() - 1);
    expect(raft.commitIndex).toBe(6);
    expect(raft.propose(Buffer.alloc(40), 1250).ok).toBe(true);
  });

  it('a leader counts its own copy only when it is on disk', () => {
    const raft = single('a', logOf(['a'], []));
    raft.tick(0);
    settle(raft);
    const first = raft.takeOutput();
    expect(first.persist?.entries.map(({ kind }) => kind)).toEqual([entryKinds.noop]);
    expect(raft.commitIndex).toBe(0);
    raft.durable(first.persist ?? { entries: [] });
    expect(raft.takeOutput().committed.map(({ index }) => index)).toEqual([1, 2]);
  });

  it('a leader commits without its own disk when the others are a majority', () => {
    const raft = single('a', logOf(abc, []));
    const began = elect(raft, ['b']);
    raft.propose(Buffer.from('x'), raft.deadlineMs() - 1);
    raft.receive('b', success(began, 'b', 2), raft.deadlineMs() - 1);
    raft.receive('c', success(began, 'c', 2), raft.deadlineMs() - 1);
    const output = raft.takeOutput();
    raft.receive('b', success(output, 'b', 3), raft.deadlineMs() - 1);
    expect(raft.commitIndex).toBe(2);
    raft.receive('c', success(output, 'c', 3), raft.deadlineMs() - 1);
    expect(raft.commitIndex).toBe(3);
  });

  it('a leader ignores replies beyond its log, of older terms, or from nodes that are no members', () => {
    const raft = single('a', logOf(abc, []));
    const began = elect(raft, ['b']);
    const answer = success(began, 'b', 2);
    const change = (body: object): RaftMessage => ({ type: 'appendReply', body: { ...answer.body, ...body } }) as never;
    raft.receive('b', change({ matchIndex: 99 }), 1300);
    raft.receive('b', change({ term: 1 }), 1300);
    raft.receive('x', change({ term: 77 }), 1300);
    expect([raft.commitIndex, raft.rejectedCount, raft.role]).toEqual([0, 1, 'leader']);
    raft.receive('b', answer, 1300);
    expect(raft.commitIndex).toBe(2);
  });

  it.each([
    [0, 8],
    [5, 13],
    [20, 28],
  ])('followers learn of a commit within %d ms', (commitDelayMsMax, withinMs) => {
    const cluster = new Cluster(1, abc, { commitDelayMsMax });
    const leader = cluster.leader();
    cluster.run(200);
    const beganMs = cluster.nowMs;
    cluster.commit('now', leader, abc);
    expect(cluster.nowMs - beganMs).toBeLessThan(withinMs);
  });

  it('a new commit index travels with the next entries if they come soon', () => {
    const raft = single('a', logOf(abc, []), 1);
    const began = elect(raft, ['b'], 1_300);
    raft.receive('b', success(began, 'b', 2), 1_301);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toEqual([]);
    expect(raft.deadlineMs()).toBe(1_306);
    raft.propose(Buffer.from('x'), 1_303);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toMatchObject([{ commitIndex: 2, entries: [{ index: 3 }] }]);
    expect(raft.deadlineMs()).toBe(1_350);
    raft.receive('b', success(began, 'b', 2), 1_304);
    settle(raft);
  });

  it('a new commit index is sent alone if no entries come, and at once before a transfer', () => {
    const raft = single('a', logOf(abc, []), 1);
    const began = elect(raft, ['b'], 1_300);
    raft.receive('b', success(began, 'b', 2), 1_301);
    settle(raft);
    raft.tick(1_306);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toMatchObject([{ round: 0, commitIndex: 2, entries: [] }]);
  });

  it('a new commit index is sent at once, and once, to a follower where a client waits', () => {
    const raft = single('a', logOf(abc, []), 1);
    const began = elect(raft, ['b'], 1_300);
    raft.receive('b', success(began, 'b', 2), 1_301);
    expect(raft.takeOutput().committed.map(({ index }: Entry) => index)).toEqual([1, 2]);
    raft.hurryCommitIndex();
    const told = settle(raft);
    expect(saidTo(told, 'b', 'appendRequest')).toMatchObject([{ round: 0, commitIndex: 2, entries: [] }]);
    // A follower learns that an entry is committed only once it has the entry.
    expect(saidTo(told, 'c', 'appendRequest')).toEqual([]);
    raft.receive('c', success(began, 'c', 2), 1_302);
    expect(saidTo(settle(raft), 'c', 'appendRequest')).toMatchObject([{ round: 0, commitIndex: 2, entries: [] }]);
    expect(raft.deadlineMs()).toBe(1_350);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toEqual([]);
    raft.propose(Buffer.from('x'), 1_303);
    const [sent] = saidTo(settle(raft), 'b', 'appendRequest');
    expect(sent).toMatchObject({ commitIndex: 2, entries: [{ index: 3 }] });
  });

  it('a request to a node that does not lead changes nothing', () => {
    const raft = single('a', logOf(abc, []), 1);
    raft.hurryCommitIndex();
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toEqual([]);
    expect(raft.role).toBe('follower');
  });

  it('committed entries are returned in order and in portions', () => {
    const raft = single('a', logOf(['a'], [1, 1, 1, 1]), 1, { committedPerOutputMax: 2 });
    raft.tick(0);
    settle(raft);
    settle(raft);
    const seen: [number[], boolean][] = [];
    for (let i = 0; i < 3; i += 1) {
      const { committed, more } = raft.takeOutput();
      seen.push([committed.map(({ index }: Entry) => index), more]);
    }
    expect(seen).toEqual([
      [[1, 2], true],
      [[3, 4], true],
      [[5, 6], false],
    ]);
  });
});

describe('the send window', () => {
  it('the window begins at its minimum, and grows with each quick round trip', () => {
    const entryBytes = 1_000;
    const leader = single('a', logOf(abc, []), 1, { bytesInFlightMin: 2.5 * entryBytes });
    const nowMs = leader.deadlineMs();
    leader.receive('b', success(elect(leader, ['b']), 'b', leader.lastIndex), nowMs);
    settle(leader);
    for (let entry = 0; entry < 100; entry += 1) leader.propose(new Uint8Array(entryBytes), nowMs);

    const roundTrip = (): number => {
      const requests = saidTo(settle(leader), 'b', 'appendRequest');
      for (const { term, round, previousIndex, entries } of requests) {
        const matchIndex = previousIndex + entries.length;
        const body = { term, success: true, matchIndex, conflictIndex: 0, conflictTerm: 0, round };
        leader.receive('b', { type: 'appendReply', body }, nowMs);
      }
      return requests.flatMap(({ entries }) => entries).length;
    };
    expect([roundTrip(), roundTrip(), roundTrip()]).toEqual([3, 12, 48]);
  });

  const periodMs = 300;
  /** The estimate after ten rounds, in each of which `count` messages of 1,000 bytes are confirmed at once. */
  function throughputOf(everyMs: number, count: number, idleMs = 0): number {
    const throughput = new Throughput();
    for (let message = 0; message < 10 * count; message += 1)
      throughput.confirmed(1_000, everyMs * Math.floor(message / count), periodMs);
    return throughput.bytesAt(9 * everyMs + idleMs, periodMs);
  }

  it('a slow connection is allowed at most what it carries in a period, or one message if that takes longer', () => {
    expect([throughputOf(50, 1), throughputOf(1_000, 1)]).toEqual([4_000, 1_000]);
  });

  it('a slow disk is allowed more than it confirms at once, so that its next write can be on the way', () => {
    expect(throughputOf(500, 10)).toBeGreaterThan(20_000);
  });

  it('an idle peer loses its allowance', () => {
    expect(throughputOf(50, 1, 2 * periodMs)).toBe(0);
  });
});

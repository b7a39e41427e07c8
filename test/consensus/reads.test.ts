import { describe, expect, it, test } from 'vitest';
import { type HardState, Raft, type RaftMessage } from '../../consensus/raft.ts';
import { Cluster } from './cluster.ts';
import { append, elect, logOf, saidTo, settle, single, success, voteRequest } from './single.ts';

const voters = ['a', 'b', 'c'];

/** A leader of three nodes whose first entry is committed; `atMs` is its time, and `b` has granted `leaseMs`. */
function ready(options?: Parameters<typeof single>[3], leaseMs?: number) {
  const raft = single('a', logOf(voters, []), 1, { commitDelayMsMax: 0, ...options });
  const atMs = 1_300;
  const output = elect(raft, ['b', 'c'], atMs);
  const { type, body } = success(output, 'b', raft.lastIndex);
  raft.receive('b', { type, body: { ...body, ...(leaseMs !== undefined && { leaseMs }) } } as RaftMessage, atMs);
  settle(raft);
  return { raft, atMs };
}

describe('a linearizable read', () => {
  it("a read is refused before an entry of the leader's own term is committed", () => {
    const raft = single('a', logOf(voters, []), 1);
    expect(raft.read(0)).toEqual({ ok: false, reason: 'notLeader' });
    elect(raft, ['b', 'c'], 1_300);
    expect(raft.read(1_300)).toEqual({ ok: false, reason: 'notReady' });
  });

  it('a read waits for replies to requests that were sent after it began', () => {
    const { raft, atMs } = ready();
    const before = raft.takeOutput();
    raft.propose(Buffer.from('x'), atMs);
    const earlier = settle(raft);
    const read = raft.read(atMs + 1);
    expect(read.ok).toBe(true);
    const round = settle(raft);
    expect(saidTo(round, 'b', 'appendRequest')).toHaveLength(1);
    // A reply to an earlier request says nothing about this moment.
    raft.receive('b', success(earlier, 'b', raft.lastIndex), atMs + 2);
    expect(settle(raft).reads).toEqual([]);
    raft.receive('b', success(round, 'b', 0), atMs + 3);
    const { reads } = settle(raft);
    expect(reads).toEqual([{ id: 1, index: raft.lastIndex - 1 }]);
    expect(before.reads).toEqual([]);
  });

  it('a read joins others that arrive during the same round', () => {
    const { raft, atMs } = ready();
    raft.read(atMs);
    const first = settle(raft);
    for (let n = 0; n < 100; n += 1) raft.read(atMs);
    expect(saidTo(settle(raft), 'b', 'appendRequest')).toEqual([]);
    raft.receive('b', success(first, 'b', 0), atMs + 1);
    const second = settle(raft);
    expect(second.reads.map(({ id }) => id)).toEqual([1]);
    expect(saidTo(second, 'b', 'appendRequest')).toHaveLength(1);
    raft.receive('b', success(second, 'b', 0), atMs + 2);
    expect(settle(raft).reads).toHaveLength(100);
  });

  it('a single voter answers a read at once', () => {
    const raft = single('a', logOf(['a'], []), 1);
    raft.tick(0);
    for (let turn = 0; turn < 3; turn += 1) settle(raft);
    expect(raft.read(1).ok).toBe(true);
    expect(settle(raft).reads).toHaveLength(1);
  });

  it('a read fails when the leadership is lost', () => {
    const { raft, atMs } = ready();
    raft.read(atMs);
    settle(raft);
    raft.read(atMs);
    raft.receive('b', append(raft.term + 1, undefined, []), atMs + 1);
    expect(settle(raft).readsLost).toEqual([1, 2]);
  });

  it('a read is refused when too many wait', () => {
    const { raft, atMs } = ready({ readsWaitingMax: 2 });
    expect([raft.read(atMs), raft.read(atMs), raft.read(atMs)].map(({ ok }) => ok)).toEqual([true, true, false]);
  });

  test('many rounds of reads do not displace the heartbeats of a slow follower', () => {
    const { raft, atMs } = ready();
    let sentToC = 0;
    for (let n = 0; n < 200; n += 1) {
      raft.read(atMs);
      const output = settle(raft);
      sentToC += saidTo(output, 'c', 'appendRequest').length;
      if (saidTo(output, 'b', 'appendRequest').length > 0) raft.receive('b', success(output, 'b', 0), atMs);
      settle(raft);
    }
    expect(sentToC).toBeLessThan(20);
  });
});

describe("the age of a node's log", () => {
  const log = logOf(voters, [1, 1, 1]);
  const heard = (raft: ReturnType<typeof single>, commitIndex: number, last: number, atMs: number): void => {
    raft.receive('b', append(1, log[last - 1], [], commitIndex), atMs);
    settle(raft);
  };

  it('the age is unknown before a leader was heard', () => {
    expect(single('a', log).ageMs(100)).toBe(Number.POSITIVE_INFINITY);
  });

  it('the age counts from when the leader had committed no more, not from the last heartbeat', () => {
    const raft = single('a', log);
    heard(raft, 1, 1, 100);
    expect(raft.ageMs(150)).toBe(50);
    for (let atMs = 200; atMs <= 1_000; atMs += 50) heard(raft, 4, 1, atMs);
    expect([raft.commitIndex, raft.ageMs(1_000)]).toEqual([1, 900]);
  });

  it('the age grows on a follower that is always behind', () => {
    const raft = single('a', log);
    heard(raft, 1, 1, 100);
    heard(raft, 2, 1, 200);
    heard(raft, 3, 1, 300);
    heard(raft, 4, 2, 400);
    // Everything committed at 200 is here; what was committed at 400 is not.
    expect([raft.commitIndex, raft.ageMs(450)]).toEqual([2, 250]);
  });

  it('the age includes the time that a message was in flight', () => {
    const raft = single('a', log);
    const answered = (atMs: number, answersMs: number): number => {
      const { type, body } = append(1, log[0], [], 1) as Extract<RaftMessage, { type: 'appendRequest' }>;
      raft.receive('b', { type, body: { ...body, answersMs } }, atMs);
      return saidTo(settle(raft), 'b', 'appendReply').at(-1)?.sentMs ?? 0;
    };
    expect(answered(100, 0)).toBe(101);
    // The follower reports that it heard this node, not which message.
    expect(raft.ageMs(100)).toBe(Number.POSITIVE_INFINITY);
    expect(answered(150, 101)).toBe(151);
    expect(raft.ageMs(150)).toBe(50);
    // Delayed by nine seconds, by a socket or a paused process.
    answered(9_150, 151);
    expect([raft.hearsQuorum(9_150), raft.ageMs(9_150)]).toEqual([true, 9_000]);
    // Sent to an earlier start of this node, which had run for longer.
    answered(9_200, 20_000);
    expect(raft.ageMs(9_200)).toBe(9_050);
  });

  it('a leader gives the age of its last replies from a majority, once it has committed something', () => {
    const raft = single('a', log);
    elect(raft, ['b']);
    const told = (atMs: number): number | undefined => {
      raft.tick(atMs);
      return saidTo(settle(raft), 'b', 'appendRequest').at(-1)?.answersMs;
    };
    const atMs = raft.deadlineMs();
    const { round = 0 } = saidTo(settle(raft), 'b', 'appendRequest').at(-1) ?? {};
    const said = (sentMs: number, matchIndex: number, answers: number): RaftMessage => ({
      type: 'appendReply',
      body: { term: raft.term, success: true, matchIndex, conflictIndex: 0, conflictTerm: 0, round: answers, sentMs },
    });
    raft.receive('b', said(500, 4, round), atMs);
    expect(told(atMs)).toBe(0);
    raft.tick(atMs + 60);
    const again = saidTo(settle(raft), 'b', 'appendRequest').at(-1)?.round ?? 0;
    raft.receive('b', said(560, raft.lastIndex, again), atMs + 61);
    expect(raft.readyToLead()).toBe(true);
    // The last request with a reply was sent 61 + 50 ms before this one.
    const next = told(raft.deadlineMs()) ?? 0;
    expect(next).toBeGreaterThan(0);
    expect(next).toBeLessThan(560);
    raft.peerLost('b', raft.deadlineMs());
    expect(told(raft.deadlineMs())).toBe(0);
  });

  it('the age grows for a leader without replies, and stays with it when it no longer leads', () => {
    const { raft, atMs } = ready();
    expect(raft.ageMs(atMs + 1_000)).toBe(1_000);
    raft.tick(atMs + 10_000);
    expect([raft.role, raft.ageMs(atMs + 10_000)]).toEqual(['follower', 10_000]);
  });
});

describe('a lease', () => {
  const options = { leaseReads: true, electionTimeoutMsMin: 600, clockDriftMax: 0.1 };

  it('a lease answers reads without a round while a majority has granted it', () => {
    const { raft, atMs } = ready(options, 600);
    raft.read(atMs + 500);
    const leased = settle(raft);
    expect(leased.reads).toHaveLength(1);
    expect(saidTo(leased, 'b', 'appendRequest')).toEqual([]);
    raft.read(atMs + 545);
    expect(settle(raft).reads).toEqual([]);
  });

  it.each([
    ['votes and replies that grant none', options, undefined],
    ['a shorter lease that has ended', options, 100],
    ['a leader without the option', {}, 600],
  ])('a read needs a round with %s', (_, own, leaseMs) => {
    const { raft, atMs } = ready(own, leaseMs);
    raft.read(atMs + 95);
    const output = settle(raft);
    expect(output.reads).toEqual([]);
    raft.receive('b', success(output, 'b', raft.lastIndex), atMs + 96);
    expect(settle(raft).reads).toHaveLength(1);
  });

  it('a voter that was just added counts for no lease before it replies', () => {
    const { raft, atMs } = ready(options, 600);
    expect(raft.changeConfiguration({ voters: [...voters, 'd'], learners: [] }, atMs).ok).toBe(true);
    raft.read(atMs + 1);
    expect(settle(raft).reads).toEqual([]);
  });

  it('a lease keeps its length when the timeouts are scaled, since other voters may not have scaled theirs', () => {
    const { raft, atMs } = ready(options, 600);
    raft.scaleTimeouts(5);
    raft.read(atMs + 545);
    expect(settle(raft).reads).toEqual([]);
  });

  it('a lease ends at a leadership transfer, whose target does not wait', () => {
    const { raft, atMs } = ready(options, 600);
    raft.transferLeadership('b', atMs);
    const told = settle(raft);
    expect(saidTo(told, 'b', 'transferLeadership')).toHaveLength(1);
    raft.read(atMs + 1);
    expect(settle(raft).reads).toEqual([]);
  });

  it('a lease makes voters wait even if their connection closed or they just started', () => {
    const cluster = new Cluster(5, voters, options);
    const leader = cluster.leader();
    cluster.run(100);
    const startMs = cluster.nowMs;
    cluster.crash(leader);
    cluster.hangUp(leader);
    const [other, last] = voters.filter((id) => id !== leader) as [string, string];
    cluster.crash(last);
    cluster.start(last);
    cluster.until(() => cluster.node(other).role === 'leader' || cluster.node(last).role === 'leader', 5_000);
    expect(cluster.nowMs - startMs).toBeGreaterThan(600 - 50);
  });

  test('without leases a lost connection ends the wait', () => {
    const cluster = new Cluster(5, voters);
    const leader = cluster.leader();
    cluster.run(100);
    const startMs = cluster.nowMs;
    cluster.crash(leader);
    cluster.hangUp(leader);
    cluster.leader();
    expect(cluster.nowMs - startMs).toBeLessThan(300);
  });
});

describe('a follower that grants leases', () => {
  const entries = logOf(voters, []);
  const granted = { term: 2, vote: 'a', leaseMs: 600 };
  const started = (hardState: HardState, leaseReads = false, log = entries): Raft =>
    new Raft({ id: 'b', hardState, entries: log, options: { leaseReads }, random: () => 0, nowMs: 0 });

  function heartbeat(raft: Raft, nowMs: number) {
    raft.receive('a', append(2, entries[0], []), nowMs);
    const output = settle(raft);
    return { leaseMs: saidTo(output, 'a', 'appendReply')[0]?.leaseMs, stored: output.persist?.hardState };
  }

  function grantsVote(raft: Raft, nowMs: number): boolean | undefined {
    raft.receive('c', voteRequest(3, entries[0]), nowMs);
    return saidTo(settle(raft), 'c', 'voteReply')[0]?.granted;
  }

  it('stores the unscaled length once, with its first reply, and keeps it in later terms', () => {
    const raft = started({ term: 2, vote: 'a' }, true);
    raft.scaleTimeouts(2);
    expect(heartbeat(raft, 0)).toEqual({ leaseMs: 600, stored: granted });
    expect(heartbeat(raft, 700)).toEqual({ leaseMs: 600, stored: undefined });
    raft.receive('c', voteRequest(3, entries[0], { transfer: true }), 701);
    expect(settle(raft).persist?.hardState).toEqual({ term: 3, vote: 'c', leaseMs: 600 });
  });

  it('refuses its vote until the lease has ended, after a restart without the option', () => {
    const raft = started(granted);
    expect([grantsVote(raft, 599), grantsVote(raft, 600)]).toEqual([false, true]);
    expect(grantsVote(started({ term: 2, vote: 'a' }), 0)).toBe(true);
  });

  it('does not campaign until the lease has ended, after a restart without the option', () => {
    const raft = started(granted);
    raft.peerLost('a', 1);
    raft.tick(599);
    expect([raft.campaign(599), raft.role, raft.deadlineMs()]).toEqual([false, 'follower', 600]);
    raft.tick(600);
    expect(raft.role).toBe('preCandidate');
  });

  it('waits as the only voter too, since a leader that removes itself leads until that is committed', () => {
    expect(started(granted, true, logOf(['b'], [])).deadlineMs()).toBe(600);
  });

  it('grants none without the option, and removes the stored length once the last lease has ended', () => {
    const raft = started(granted);
    expect(heartbeat(raft, 599)).toEqual({ leaseMs: undefined, stored: undefined });
    expect(heartbeat(raft, 600)).toEqual({ leaseMs: undefined, stored: { term: 2, vote: 'a' } });
  });

  it('does not start from a stored length that is no time', () => {
    expect(() => started({ ...granted, leaseMs: Number.NaN })).toThrow('The stored lease');
  });
});

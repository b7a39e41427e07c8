import { describe, expect, it } from 'vitest';
import { decodeConfiguration, encodeConfiguration, membersMax } from '../../consensus/configuration.ts';
import { entryKinds, Raft } from '../../consensus/raft.ts';
import { Cluster } from './cluster.ts';
import { append, elect, logOf, settle, single, success } from './single.ts';

const abc = ['a', 'b', 'c'];

describe('a change of members', () => {
  it('a leader refuses a change before it has committed an entry of its term (the flaw of 2015)', () => {
    const raft = single('a', logOf(abc, []));
    const began = elect(raft, ['b']);
    const next = { voters: ['a', 'b'], learners: [] };
    expect(raft.changeConfiguration(next, 1250)).toEqual({ ok: false, reason: 'notReady' });
    raft.receive('b', success(began, 'b', 2), 1250);
    expect(raft.changeConfiguration(next, 1250).ok).toBe(true);
  });

  it('a leader refuses a change while another is not committed, and one of several voters', () => {
    const raft = single('a', logOf(abc, []));
    raft.receive('b', success(elect(raft, ['b']), 'b', 2), raft.deadlineMs() - 1);
    for (const voters of [['a'], ['a', 'b', 'x'], ['a', 'b', 'c', 'x', 'y'], [], ['a', 'b', 'c', 'c']]) {
      expect(raft.changeConfiguration({ voters, learners: [] }, 1250)).toEqual({ ok: false, reason: 'tooFar' });
    }
    expect(raft.changeConfiguration({ voters: abc, learners: ['a'] }, 1250)).toEqual({ ok: false, reason: 'tooFar' });
    expect(raft.changeConfiguration({ voters: [...abc, 'd'], learners: ['x', 'y'] }, 1250).ok).toBe(true);
    const again = raft.changeConfiguration({ voters: abc, learners: [] }, 1250);
    expect(again).toEqual({ ok: false, reason: 'pending' });
  });

  it('a change takes effect when it is in the log, and no longer when it is truncated', () => {
    const log = logOf(abc, []);
    const raft = single('a', log, 2);
    const change = {
      index: 2,
      term: 2,
      kind: entryKinds.configuration,
      data: encodeConfiguration({ voters: ['a', 'b', 'c', 'd'], learners: [] }),
    };
    raft.receive('b', append(2, log[0], [change]), 1);
    expect(raft.configuration().voters).toEqual(['a', 'b', 'c', 'd']);
    raft.receive('c', append(3, log[0], [{ ...change, term: 3, kind: entryKinds.noop }]), 2);
    expect(raft.configuration().voters).toEqual(abc);
  });

  it('a new node becomes a learner first, then a voter', () => {
    const cluster = new Cluster(1, abc);
    const leader = cluster.leader();
    for (let i = 0; i < 30; i += 1) cluster.commit(`${i}`, leader);
    cluster.add('x');
    expect(cluster.change({ voters: abc, learners: ['x'] }).ok).toBe(true);
    cluster.commit('with a learner', leader, [...abc, 'x']);
    expect(cluster.node('x').deadlineMs()).toBe(Number.POSITIVE_INFINITY);
    expect(cluster.change({ voters: [...abc, 'x'], learners: [] }).ok).toBe(true);
    cluster.commit('with a voter', leader, [...abc, 'x']);
    expect(cluster.node('x').configuration().voters).toContain('x');
  });

  it('a second voter has time to reply after it was added', () => {
    const cluster = new Cluster(2, ['a']);
    const leader = cluster.leader();
    cluster.add('b');
    expect(cluster.change({ voters: ['a', 'b'], learners: [] }).ok).toBe(true);
    cluster.commit('by two', leader, ['a', 'b']);
    expect(cluster.node('a').progress().get('b')?.state).toBe('replicate');
  });
});

describe('a learner', () => {
  it('a learner never counts, neither for commits nor for check-quorum', () => {
    const cluster = new Cluster(3, abc);
    const leader = cluster.leader();
    for (const id of ['x', 'y', 'z']) cluster.add(id);
    cluster.change({ voters: abc, learners: ['x', 'y', 'z'] });
    cluster.commit('before', leader, ['x', 'y', 'z']);
    for (const id of abc) if (id !== leader) cluster.crash(id);
    const proposed = cluster.on(leader, (raft, now) => raft.propose(Buffer.from('alone'), now));
    const index = proposed.ok ? proposed.index : 0;
    expect(cluster.until(() => cluster.stored('x').length >= index, 1_000)).toBe(true);
    cluster.run(1_300);
    expect(cluster.node(leader).commitIndex).toBeLessThan(index);
    expect(cluster.node(leader).role).not.toBe('leader');
  });
});

describe('a leader that is removed', () => {
  it('a removed leader does not count itself, and steps down when its removal is committed', () => {
    const raft = single('a', logOf(abc, []));
    const began = elect(raft, ['b']);
    raft.receive('b', success(began, 'b', 2), 1250);
    raft.receive('c', success(began, 'c', 2), 1250);
    expect(raft.changeConfiguration({ voters: ['b', 'c'], learners: [] }, 1250).ok).toBe(true);
    const output = settle(raft);
    raft.receive('b', success(output, 'b', 3), 1251);
    expect([raft.role, raft.commitIndex]).toEqual(['leader', 2]);
    raft.receive('c', success(output, 'c', 3), 1252);
    expect([raft.role, raft.commitIndex]).toEqual(['follower', 3]);
    const told = raft.takeOutput().early.filter(({ message }) => message.type === 'transferLeadership');
    expect(told.length).toBe(1);
    expect(raft.deadlineMs()).toBe(Number.POSITIVE_INFINITY);
  });

  it('a removed leader is replaced at once', () => {
    const cluster = new Cluster(4, abc);
    const old = cluster.leader();
    const rest = abc.filter((id) => id !== old);
    cluster.change({ voters: rest, learners: [] });
    cluster.until(() => cluster.node(old).role !== 'leader');
    const beganMs = cluster.nowMs;
    expect(rest).toContain(cluster.leader());
    expect(cluster.nowMs - beganMs).toBeLessThan(50);
    cluster.commit('after', cluster.leader(), rest);
  });
});

describe('a removed voter', () => {
  /** Three voters. One of them, the leader or another, is removed while it is up or down. */
  function removed(whom: 'leader' | 'follower', isUp = true) {
    const cluster = new Cluster(4, abc);
    const leader = cluster.leader();
    const id = whom === 'leader' ? leader : (abc.find((other) => other !== leader) as string);
    const rest = abc.filter((other) => other !== id);
    if (!isUp) cluster.crash(id);
    cluster.change({ voters: rest, learners: [] }, leader);
    cluster.until(() => rest.some((other) => cluster.node(other).readyToLead()));
    cluster.commit('without it', cluster.leader(), rest);
    return { cluster, id, rest };
  }

  function asksForVotes(cluster: Cluster, id: string): boolean {
    return cluster.takeSent().some(({ from, message }) => from === id && message.type === 'voteRequest');
  }

  it('a former leader whose disk has its removal stays quiet after a restart', () => {
    const { cluster, id } = removed('leader');
    cluster.crash(id);
    cluster.takeSent();
    expect(cluster.start(id).deadlineMs()).toBe(Number.POSITIVE_INFINITY);
    cluster.run(10_000);
    expect(asksForVotes(cluster, id)).toBe(false);
  });

  it.each(['leader', 'follower'] as const)(
    'a removed %s that does not know of its removal asks once, learns of it, and stays quiet',
    (whom) => {
      const { cluster, id, rest } = removed(whom, whom === 'leader');
      if (whom === 'leader') cluster.forgetCommitted(id);
      cluster.start(id);
      cluster.until(() => cluster.node(id).role === 'preCandidate');
      cluster.run(10);
      expect(asksForVotes(cluster, id)).toBe(true);
      expect([cluster.node(id).role, cluster.node(id).deadlineMs()]).toEqual(['follower', Number.POSITIVE_INFINITY]);
      cluster.run(10_000);
      expect(asksForVotes(cluster, id)).toBe(false);
      // A node that is a member again stands for election again.
      cluster.change({ voters: [...rest, id], learners: [] });
      cluster.commit('with it again', cluster.leader(), abc);
      expect(cluster.node(id).deadlineMs()).toBeLessThan(Number.POSITIVE_INFINITY);
    },
  );
});

describe('a configuration', () => {
  it('the bytes of a configuration do not depend on the order, and can be read back', () => {
    const bytes = encodeConfiguration({ voters: ['b', 'a'], learners: ['d', 'c'] });
    expect(bytes).toEqual(encodeConfiguration({ voters: ['a', 'b'], learners: ['c', 'd'] }));
    expect(decodeConfiguration(bytes)).toEqual({ voters: ['a', 'b'], learners: ['c', 'd'] });
  });

  it.each([
    'nonsense',
    '[]',
    'null',
    '{"voters":["a"]}',
    '{"voters":[],"learners":["a"]}',
    '{"voters":["a"],"learners":["a"]}',
    '{"voters":["a","a"],"learners":[]}',
    '{"voters":[1],"learners":[]}',
    '{"voters":[""],"learners":[]}',
    JSON.stringify({ voters: ['a'], learners: Array.from({ length: membersMax }, (_, i) => `l${i}`) }),
  ])('an unusable configuration is refused: %.40s', (text) => {
    expect(decodeConfiguration(Buffer.from(text))).toBeUndefined();
  });
});

describe('a leader that alone knows of its proposed removal', () => {
  it('the leader stands for election again, because it may be the only possible one', () => {
    const cluster = new Cluster(1, ['a', 'b', 'c', 'd']);
    const leader = cluster.leader();
    const [near, far, lost] = ['a', 'b', 'c', 'd'].filter((id) => id !== leader) as [string, string, string];
    cluster.crash(lost);
    cluster.partition([leader], [near, far]);
    cluster.change({ voters: [near, far, lost], learners: [leader] }, leader);
    cluster.run(5);
    cluster.crash(leader);
    cluster.start(leader);
    cluster.heal();
    const next = cluster.leader(20_000);
    cluster.commit('goes on', next, [near, far]);
    expect(cluster.node(next).configuration().voters).not.toContain(leader);
  });
});

describe('a learner that is asked for its vote', () => {
  /** The log of the learner x: 1/1 with the members, 2/2 and 3/4. */
  const learner = (learners = ['x']): Raft =>
    single('x', [...Raft.bootstrapEntries({ voters: abc, learners }), ...logOf(abc, [2, 4]).slice(1)]);

  function askedWith(lastIndex: number, lastTerm: number, raft = learner(), nowMs = 0): Raft {
    const body = { term: 5, pre: true, lastIndex, lastTerm, transfer: false };
    raft.receive('a', { type: 'voteRequest', body }, nowMs);
    return raft;
  }

  it('a learner campaigns after a candidate with an older, diverged log has asked, until it hears a leader', () => {
    const raft = askedWith(4, 3);
    raft.tick(raft.deadlineMs());
    expect(raft.role).toBe('preCandidate');
    raft.receive('b', append(5, raft.entry(3), []), 2_000);
    expect([raft.role, raft.deadlineMs()]).toEqual(['follower', Number.POSITIVE_INFINITY]);
  });

  it.each([
    ['is only behind', 2, 2],
    ['has a newer log', 3, 5],
  ])('a learner does not campaign against a candidate that %s', (_, lastIndex, lastTerm) => {
    expect(askedWith(lastIndex, lastTerm).deadlineMs()).toBe(Number.POSITIVE_INFINITY);
  });

  it('a learner that hears a leader does not campaign', () => {
    const raft = learner();
    raft.receive('b', append(4, raft.entry(3), []), 0);
    expect(askedWith(4, 3, raft, 100).deadlineMs()).toBe(Number.POSITIVE_INFINITY);
  });

  it('a learner does not campaign against a candidate that lacks a committed entry', () => {
    const raft = learner();
    raft.receive('b', append(4, raft.entry(3), [], 3), 0);
    expect(askedWith(3, 3, raft, 2_000).deadlineMs()).toBe(Number.POSITIVE_INFINITY);
  });

  it('a node outside the configuration does not campaign when a candidate asks for its vote', () => {
    expect(askedWith(4, 3, learner([])).deadlineMs()).toBe(Number.POSITIVE_INFINITY);
  });
});

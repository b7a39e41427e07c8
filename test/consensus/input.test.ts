import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { entriesFault } from '../../consensus/message.ts';
import { completeOptions } from '../../consensus/options.ts';
import { type Configuration, type Entry, Raft } from '../../consensus/raft.ts';
import { Sessions } from '../../consensus/sessions.ts';
import { Cluster } from './cluster.ts';
import { append, elect, logOf, saidTo, settle, single, success } from './single.ts';

const voters = ['a', 'b', 'c'];
const noTimes = [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 1e300, undefined, null, '5', 5n];

/** A leader of three, all of whose entries are committed. */
function leading(options = {}): Raft {
  const raft = single('a', logOf(voters, [1]), 1, options);
  raft.receive('b', success(elect(raft, ['b']), 'b', raft.lastIndex), raft.deadlineMs());
  settle(raft);
  return raft;
}

const timed: Record<string, (raft: Raft, nowMs: number) => unknown> = {
  tick: (raft, now) => raft.tick(now),
  receive: (raft, now) => raft.receive('b', append(1, undefined, []), now),
  propose: (raft, now) => raft.propose(Buffer.from('x'), now),
  changeConfiguration: (raft, now) => raft.changeConfiguration({ voters, learners: ['d'] }, now),
  transferLeadership: (raft, now) => raft.transferLeadership('b', now),
  read: (raft, now) => raft.read(now),
  campaign: (raft, now) => raft.campaign(now),
  peerLost: (raft, now) => raft.peerLost('b', now),
  peerConnected: (raft, now) => raft.peerConnected('b', now),
  ageMs: (raft, now) => raft.ageMs(now),
  hearsQuorum: (raft, now) => raft.hearsQuorum(now),
};

describe('an invalid time', () => {
  it.each(Object.keys(timed))('%s throws for an invalid time, and the node continues', (name) => {
    for (const nowMs of noTimes) {
      const raft = leading();
      const before = [raft.role, raft.lastIndex, raft.deadlineMs()];
      expect(() => timed[name]?.(raft, nowMs as number)).toThrow(RangeError);
      expect([raft.role, raft.lastIndex, raft.deadlineMs()]).toEqual(before);
      raft.tick(raft.deadlineMs());
      expect(raft.takeOutput().early.length).toBeGreaterThan(0);
    }
  });

  it('durable and the constructor throw for an invalid time', () => {
    const raft = leading();
    raft.propose(Buffer.from('x'), 0);
    const { persist } = raft.takeOutput();
    expect(() => raft.durable(persist ?? { entries: [] }, Number.NaN)).toThrow(RangeError);
    const init = { id: 'a', hardState: { term: 1, vote: '' }, entries: logOf(voters, []), random: () => 0.5 };
    expect(() => new Raft({ ...init, nowMs: Number.NaN })).toThrow(RangeError);
  });
});

describe('an invalid proposal', () => {
  it.each([['text'], [new ArrayBuffer(3)], [new Uint16Array(2)], [[1, 2]], [undefined]])(
    'a proposal of %o throws, because no follower would accept it',
    (data) => {
      const raft = leading();
      expect(() => raft.propose(data as unknown as Uint8Array, 0)).toThrow(TypeError);
      expect(raft.propose(Buffer.from('x'), 0).ok).toBe(true);
    },
  );
});

describe('an invalid snapshot', () => {
  it('a snapshot that no follower would accept is refused, and the log stays', () => {
    const raft = leading({ snapshotBytesMax: 10 });
    expect(raft.compact(new Uint8Array(11), 0)).toBe(false);
    expect([raft.snapshotIndex, raft.base.index]).toEqual([0, 0]);
    expect(raft.compact(new Uint8Array(10), 0)).toBe(true);
  });

  it.each([Number.NaN, -1, 0.5, undefined, '3'])(
    'compact with %s entries to keep throws, and the log stays',
    (kept) => {
      const raft = leading();
      expect(() => raft.compact(Buffer.from('x'), kept as number)).toThrow(RangeError);
      expect([raft.snapshotIndex, raft.base.index]).toEqual([0, 0]);
      expect(raft.compact(Buffer.from('x'), Number.POSITIVE_INFINITY)).toBe(true);
    },
  );

  it('a stored snapshot above the present limit throws at the start', () => {
    const snapshot = { index: 1, term: 1, configuration: { voters, learners: [] }, data: new Uint8Array(11) };
    const init = { id: 'a', hardState: { term: 1, vote: '' }, entries: [], base: { index: 1, term: 1 }, snapshot };
    const start = (snapshotBytesMax: number): Raft =>
      new Raft({ ...init, options: { snapshotBytesMax }, random: () => 0.5, nowMs: 0 });
    expect(() => start(10)).toThrow(/snapshotBytesMax/);
    expect(start(11).snapshotIndex).toBe(1);
  });
});

describe('arguments of the constructor', () => {
  const init = { id: 'a', hardState: { term: 1, vote: '' }, entries: logOf(voters, []), random: () => 0.5, nowMs: 0 };

  it.each([Number.NaN, 1, -0.1, 4e9, undefined])(
    'a random number of %s throws, because elections would never come or never end',
    (drawn) => {
      expect(() => new Raft({ ...init, random: () => drawn as number })).toThrow(/random\(\) gave/);
    },
  );

  it('a wall clock without whole milliseconds is accepted, and followers accept the entries', () => {
    for (const [wallMs, atMs] of [
      [1.5, 1],
      [Number.NaN, undefined],
      [-1, undefined],
      [undefined, undefined],
    ]) {
      const raft = new Raft({ ...init, wallMs: () => wallMs as number });
      const [noop] = saidTo(elect(raft, ['b', 'c']), 'b', 'appendRequest')[0]?.entries ?? [];
      expect(noop?.atMs).toBe(atMs);
      expect(entriesFault([noop as Entry], 1, 1, 2)).toBeUndefined();
      expect(Raft.bootstrapEntries({ voters, learners: [] }, wallMs)[0]?.atMs).toBe(atMs);
    }
  });

  it('a stored commit index of nothing is accepted', () => {
    const committed = {} as { index: number; term: number };
    expect(new Raft({ ...init, committed }).commitIndex).toBe(0);
  });

  it.each([
    { heartbeatInterval: 5 },
    { leaseReads: 'no' },
    { heartbeatIntervalMs: true },
    { electionTimeoutMsMax: '9' },
    { snapshotBytesMax: 1.5 },
  ])('the options %o throw', (options) => expect(() => completeOptions(options as never)).toThrow(RangeError));

  it('an undefined option has its default', () => {
    expect(completeOptions({ leaseReads: undefined, heartbeatIntervalMs: undefined } as never)).toEqual(
      completeOptions(),
    );
  });
});

describe('the priority of a node', () => {
  it('a priority must be a number', () => {
    const raft = leading();
    expect(() => raft.setPriority(Number.NaN)).toThrow(RangeError);
    raft.setPriority(Number.POSITIVE_INFINITY);
  });
});

describe('a persist', () => {
  it('a copy of a persist throws, and a repeated call of durable is harmless', () => {
    const raft = leading();
    raft.propose(Buffer.from('x'), 0);
    const persist = raft.takeOutput().persist ?? { entries: [] };
    expect(() => raft.durable(structuredClone(persist))).toThrow(/very `persist`/);
    for (let time = 0; time < 2; time += 1) raft.durable(persist);
  });

  it('the persist of another node throws', () => {
    const [raft, other] = [leading(), leading()];
    other.propose(Buffer.from('x'), 0);
    const persist = other.takeOutput().persist ?? { entries: [] };
    expect(() => raft.durable(persist)).toThrow(/very `persist`/);
    other.durable(persist);
  });
});

describe('a configuration', () => {
  it('a proposed configuration cannot be modified by its caller', () => {
    const raft = leading();
    expect(() => (raft.configuration().voters as string[]).push('d')).toThrow(TypeError);
  });

  it.each([{}, { voters: 'abc', learners: [] }, { voters: [...voters, 4], learners: [] }])(
    'the configuration %o is refused',
    (next) => {
      expect(leading().changeConfiguration(next as unknown as Configuration, 0)).toEqual({
        ok: false,
        reason: 'tooFar',
      });
    },
  );
});

describe('buffers of the caller', () => {
  // `Cluster` overwrites every buffer that it has passed in as soon as the call returns.
  it('a caller may reuse its buffers, through restarts and snapshots', async () => {
    await fc.assert(
      fc.property(fc.nat(), fc.array(fc.string({ minLength: 1 }), { minLength: 1, maxLength: 6 }), (seed, texts) => {
        const cluster = new Cluster(seed, voters, { snapshotChunkBytes: 60 });
        const leader = cluster.leader();
        const slow = voters.find((id) => id !== leader) as string;
        cluster.crash(slow);
        for (const text of texts) expect(Buffer.from(cluster.commit(text, leader).data).toString()).toBe(text);
        cluster.compact(leader, 0);
        cluster.start(slow);
        cluster.commit('after', cluster.leader(), voters);
        cluster.crash(slow);
        cluster.start(slow);
        cluster.commit('last', cluster.leader(), voters);
        cluster.compareLogs();
        const said = cluster.applied(slow).map(({ data }) => Buffer.from(data).toString());
        expect(said).toEqual(expect.arrayContaining([...texts, 'after', 'last']));
      }),
      { numRuns: 20 },
    );
  });
});

describe('numbers of a session', () => {
  it('a command takes effect only with whole and positive session numbers', () => {
    const sessions = new Sessions<string>({ sessionsMax: 2, resultsMax: 2, idleEntriesMax: 9 });
    sessions.open('s', 1);
    for (const wrong of [Number.NaN, 0, -1, 1.5, Number.POSITIVE_INFINITY]) {
      expect(sessions.begin({ session: 's', serial: wrong, lowest: 1 }, 2)).toEqual({ kind: 'expired' });
      expect(sessions.begin({ session: 's', serial: 1, lowest: wrong }, 2)).toEqual({ kind: 'expired' });
      expect(() => new Sessions({ sessionsMax: wrong, resultsMax: 2, idleEntriesMax: 9 })).toThrow(RangeError);
    }
    expect(sessions.begin({ session: 's', serial: 1, lowest: 1 }, 2)).toEqual({ kind: 'new' });
  });
});

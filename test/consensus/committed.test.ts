import { describe, expect, it } from 'vitest';
import { type Entry, type EntryName, Raft } from '../../consensus/raft.ts';
import { Cluster } from './cluster.ts';
import { append, logOf, settle, single } from './single.ts';

const voters = ['a', 'b', 'c'];

/** An isolated node that starts with this log. */
function started(entries: Entry[], committed?: EntryName): Raft {
  const hardState = { term: 4, vote: '' };
  return new Raft({ id: 'a', hardState, entries, committed, random: () => 0.5, nowMs: 0 });
}

describe('the stored commit index', () => {
  it('an isolated node knows after a restart what was committed, once the commit index was written', () => {
    const cluster = new Cluster(7, voters);
    const last = cluster.commit('x', undefined, voters);
    cluster.run(1_500);
    cluster.partition(['a'], ['b'], ['c']);
    for (const id of voters) cluster.crash(id);
    for (const id of voters) cluster.start(id);
    cluster.run(100);
    for (const id of voters) cluster.on(id, () => {});
    expect(voters.map((id) => cluster.applied(id).at(-1)?.index)).toEqual([last.index, last.index, last.index]);
  });

  it('the commit index is written with other changes, and alone only after a long pause', () => {
    const raft = single('a', logOf(voters, []), 1);
    const [first, second, third] = logOf(voters, [2, 2]) as [Entry, Entry, Entry];
    raft.receive('b', append(2, first, [second]), 1);
    expect(settle(raft).persist).not.toHaveProperty('committed');
    raft.receive('b', append(2, second, [], 2), 2);
    expect(settle(raft).persist).toBeUndefined();
    raft.receive('b', append(2, second, [third], 2), 3);
    expect(settle(raft).persist).toMatchObject({ committed: { index: 2, term: 2 }, entries: [third] });
    raft.receive('b', append(2, third, [], 3), 4);
    for (const atMs of [5, 500, 1_000]) {
      raft.receive('b', append(2, third, [], 3), atMs);
      expect(settle(raft).persist).toBeUndefined();
    }
    raft.receive('b', append(2, third, [], 3), 1_004);
    expect(settle(raft).persist).toEqual({ committed: { index: 3, term: 2 }, entries: [] });
    raft.receive('b', append(2, third, [], 3), 3_000);
    expect(settle(raft).persist).toBeUndefined();
  });

  it('the commit index is written at once on request, and later ones wait again', () => {
    const raft = single('a', logOf(voters, []), 1);
    const [first, second, third] = logOf(voters, [2, 2]) as [Entry, Entry, Entry];
    raft.receive('b', append(2, first, [second, third]), 1);
    settle(raft);
    raft.receive('b', append(2, third, [], 2), 2);
    raft.persistCommitIndex();
    expect(settle(raft).persist).toEqual({ committed: { index: 2, term: 2 }, entries: [] });
    raft.receive('b', append(2, third, [], 3), 3);
    expect(settle(raft).persist).toBeUndefined();
  });
});

describe('a log with a stored commit index', () => {
  const entries = logOf(voters, [2, 2, 3]);

  it('the log is committed up to the stored index, and not at all without one', () => {
    const raft = started(entries, { index: 3, term: 2 });
    expect(raft.takeOutput().committed).toEqual(entries.slice(0, 3));
    expect(started(entries).takeOutput().committed).toEqual([]);
  });

  // After a torn write or a truncated log: the entry at that index may be another leader's, and uncommitted.
  it.each([
    ['another entry stands there', { index: 4, term: 4 }],
    ['the log ends before it', { index: 6, term: 3 }],
  ])('the log is not taken for committed where %s', (_, committed) => {
    expect(started(entries, committed).commitIndex).toBe(0);
  });
});

import { describe, expect, test } from 'vitest';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../node/kernel/log/records.ts';
import { SameLog, SoundLogs } from '../../../sim/invariants/log.ts';
import { entry, message, putEntry, putVoters, report } from './planted.ts';

describe('anytime-same-log', () => {
  const drop = (index: number) => ({ key: keys.entry(index), value: undefined });
  const putTerm = (term: number) => writeJson(keys.hardState, { term, vote: '' });
  const append = (term: number, commitIndex: number, entries: ReturnType<typeof entry>[] = []) =>
    message('appendRequest', { term, commitIndex, entries });

  /** n1 leads term 1, and index 1 and 2 are committed; n2 has both. */
  function committed(): SameLog {
    const checker = new SameLog();
    for (const node of ['n1', 'n2']) checker.durable(node, [putEntry(1, 1), putEntry(2, 1), putEntry(3, 1)]);
    checker.sent('n1', 'c', append(1, 2));
    return checker;
  }

  test('an entry that a leader announced as committed and has on disk counts as committed', () => {
    expect(committed().commitIndex).toBe(2);
  });

  test("an entry that was announced before the leader's disk had it counts from the next announcement on", () => {
    const checker = committed();
    checker.sent('n1', 'c', append(1, 4));
    expect(checker.commitIndex).toBe(3);
    checker.durable('n1', [putEntry(4, 1)]);
    checker.sent('n1', 'c', append(1, 4));
    expect(checker.commitIndex).toBe(4);
  });

  test('replacing an uncommitted entry is accepted, replacing a committed one is a violation', () => {
    const checker = committed();
    checker.durable('n2', [putEntry(3, 2)]);
    expect(() => checker.durable('n2', [putEntry(2, 2)])).toThrow('n2 replaced a committed entry at index 2');
  });

  /** n1 leads term 3 and commits two entries of term 1. n2 has them, too, and is in `term`. */
  function committedLater(term: number): SameLog {
    const checker = new SameLog();
    checker.durable('n1', [putEntry(1, 1), putEntry(2, 1), putEntry(3, 3)]);
    checker.durable('n2', [putTerm(term), putEntry(1, 1), putEntry(2, 1)]);
    checker.sent('n1', 'c', append(3, 3));
    return checker;
  }

  test('a leader between the term of an entry and that of its commit may replace a copy that was not counted', () => {
    const late = [putTerm(2), putEntry(1, 2), drop(2), putTerm(3)];
    expect(() => committedLater(1).durable('n2', late)).not.toThrow();
  });

  test('the same is a violation at a node that knew the term of the commit, or with an entry of a later leader', () => {
    expect(() => committedLater(3).durable('n2', [putEntry(2, 2)])).toThrow('n2 replaced a committed entry at index 2');
    expect(() => committedLater(1).durable('n2', [putTerm(4), drop(2)])).toThrow('n2 cut its log before index 2');
    expect(() => committedLater(3).durable('n2', [drop(2)])).toThrow('n2 cut its log before index 2');
    expect(() => committedLater(1).durable('n2', [putTerm(4), putEntry(2, 4)])).toThrow(
      'n2 replaced a committed entry',
    );
  });

  test('a node that never had the committed entry may hold and replace another one', () => {
    const checker = committed();
    checker.durable('n3', [putEntry(2, 0, 'stale')]);
    expect(() => checker.durable('n3', [putEntry(2, 1)])).not.toThrow();
  });

  test('a log may lose its beginning, not its committed end', () => {
    const checker = committed();
    checker.durable('n2', [drop(1)]);
    expect(() => checker.durable('n2', [drop(2), drop(3)])).toThrow('n2 cut its log before index 2');
  });

  test('a node with an empty disk has truncated nothing', () => {
    const checker = committed();
    checker.started('n2', true);
    expect(() => checker.durable('n2', [putEntry(1, 1), putEntry(2, 1)])).not.toThrow();
  });

  test('two entries of the same term and index are a violation', () => {
    const checker = committed();
    expect(() => checker.sent('n1', 'c', append(1, 2, [entry(3, 1, 'other')]))).toThrow(
      'another entry at term/index 1/3',
    );
  });

  test('reports of an index are equal on all nodes, also after a restart', () => {
    const checker = new SameLog();
    for (const node of ['n1', 'n2']) {
      checker.reported(node, report(1, 'one'));
      checker.reported(node, report(2, 'two'));
      checker.reported(node, report(2, 'of the same entry'));
      checker.reported(node, report(0, 'only mine', {}, node));
    }
    checker.started('n1', false);
    expect(() => checker.reported('n1', report(1, 'one'))).not.toThrow();
  });

  test('a different report of an index, or one out of order, is a violation', () => {
    const checker = new SameLog();
    checker.reported('n1', report(1, 'one'));
    checker.reported('n1', report(2, 'two'));
    expect(() => checker.reported('n1', report(1, 'one'))).toThrow('n1 reported index 1 after 2');
    expect(() => checker.reported('n2', report(1, 'uno'))).toThrow('n2 applied at 1');
  });
});

describe('anytime-sound-logs', () => {
  const four = ['n1', 'n2', 'n3', 'n4'];
  const putVote = (term: number, vote: string): Write => writeJson(keys.hardState, { term, vote });
  const remove = (index: number): Write => ({ key: keys.entry(index), value: undefined });
  const putSnapshot = (index: number, term: number): Write => {
    const configuration = { voters: four, learners: [] };
    return writeJson(keys.snapshot, { index, term, configuration, base: { index, term }, parts: 0 });
  };

  /** Four founders. `commit` declares an entry committed, and `write` makes a batch durable. */
  function cluster() {
    const commits = { commitIndex: 0, termAt: (): number | undefined => undefined };
    const checker = new SoundLogs(commits);
    const write = (node: string, ...writes: Write[]): void => checker.durable(node, writes);
    const commit = (commitIndex: number, term: number) => Object.assign(commits, { commitIndex, termAt: () => term });
    for (const node of four) write(node, putVoters(1, 1, four));
    return { write, commit };
  }

  test('a term never goes back, and a vote stays within its term', () => {
    const { write } = cluster();
    write('n1', putVote(2, ''), putVote(2, 'n2'), putVote(3, 'n3'));
    expect(() => write('n1', putVote(3, 'n2'))).toThrow('n1 changed its vote in term 3 from n3 to n2');
    expect(() => write('n1', putVote(3, ''))).toThrow('from n3 to none');
    expect(() => write('n1', putVote(2, 'n2'))).toThrow('n1 went back from term 3 to 2');
  });

  test('a log has no gap, and no entry that its snapshot has replaced', () => {
    const { write } = cluster();
    expect(() => write('n1', putEntry(3, 2))).toThrow('n1 has entry 3 apart from the rest of its log');
    expect(() => write('n2', putEntry(2, 2), putEntry(3, 2), remove(2))).toThrow('n2 has entry 3 apart');
    expect(() => write('n3', putSnapshot(1, 1))).toThrow('n3 has entry 1 apart');
    expect(() => write('n4', putSnapshot(1, 1), remove(1), putEntry(2, 2))).not.toThrow();
  });

  test('the tail of a former leader must go when an entry or a snapshot replaces its predecessor', () => {
    const { write } = cluster();
    for (const node of four) write(node, putEntry(2, 2), putEntry(3, 2));
    expect(() => write('n1', putEntry(2, 3), remove(3))).not.toThrow();
    expect(() => write('n2', putSnapshot(2, 2), remove(1), remove(2))).not.toThrow();
    expect(() => write('n3', putEntry(2, 3))).toThrow('n3 has entry 3 of term 2 behind an entry of term 3');
    expect(() => write('n4', putSnapshot(2, 3), remove(1), remove(2))).toThrow('first written behind one of term 2');
  });

  test('a node that lacks a committed entry must not be electable by the voters in its own log', () => {
    const commitAfter = (written: Write) => () => {
      const { write, commit } = cluster();
      write('n1', written);
      for (const node of ['n2', 'n3']) write(node, putVoters(2, 3, ['n2', 'n3', 'n4']));
      commit(2, 3);
      write('n2', putEntry(3, 3));
    };
    expect(commitAfter(putEntry(2, 2))).not.toThrow();
    expect(commitAfter(putVoters(2, 2, ['n1', 'n3', 'n4']))).toThrow(
      'n1 lacks the committed entry 2 of term 3, and n1, n4 of its 3 voters could elect it',
    );
  });
});

import { expect, test } from 'vitest';
import type { Write } from '../../../../node/kernel/interface/effect.ts';
import { keys, writeJson } from '../../../../node/kernel/log/records.ts';
import { SoundLogs } from '../../../../sim/checkers/anytime/sound-logs.ts';
import { putEntry, putVoters } from '../planted.ts';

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
